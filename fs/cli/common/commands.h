/* commands.h - the subcommands that main.c dispatches to.
 *
 * Each receives argv, with its own name as argv[0], and returns the exit status of the program.
 */
#pragma once

int cli_mount(int argc, char **argv);
int cli_umount(int argc, char **argv);
int cli_put(int argc, char **argv);
int cli_get(int argc, char **argv);
int cli_delete(int argc, char **argv);
int cli_txn(int argc, char **argv);
int cli_import(int argc, char **argv);
int cli_apply(int argc, char **argv);
int cli_session(int argc, char **argv);
int cli_status(int argc, char **argv);
int cli_config(int argc, char **argv);
int cli_nodes(int argc, char **argv);
int cli_partition(int argc, char **argv);
int cli_gc(int argc, char **argv);
int cli_scrub(int argc, char **argv);
int cli_watch(int argc, char **argv);
int cli_sync(int argc, char **argv);
int cli_lock(int argc, char **argv);
int cli_top(int argc, char **argv);
int cli_with(int argc, char **argv);
int cli_copy(int argc, char **argv);
int cli_undelete(int argc, char **argv);
int cli_snapshot(int argc, char **argv);
int cli_log(int argc, char **argv);
int cli_diff(int argc, char **argv);
int cli_restore(int argc, char **argv);
int cli_takeover(int argc, char **argv);

/* Serves as the helper of umount(8): "umount.fuse.quorumfs MOUNTPOINT [-flnrv] [-N NAMESPACE]". If
 * the unmount is not lazy and removes the store's last mount, waits until the store is closed. */
int cli_umount_for_umount8(int argc, char **argv);
/* Serves as the helper of mount(8): "mount.fuse.quorumfs SOURCE MOUNTPOINT [-o OPTIONS] [-sfnv]". SOURCE is
 * the store's directory, or any word without '/' if the options name the store. */
int cli_mount8(int argc, char **argv);
