/* mount8.h - the part of `mount` that serves the helper of mount(8). */
#pragma once

/* Like cli_mount, but creates neither a mount point nor a lasting store. mount(8) expects that of a
 * helper, and a mistyped path or an absent disk would otherwise go unnoticed. It also succeeds if
 * the store is already mounted there, because `mount -a` cannot always recognize that. */
int cli_mount_for_mount8(int argc, char **argv);
