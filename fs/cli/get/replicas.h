/* replicas.h - `quorumfs get --replicas`, which prints what each node holds for a key. */
#pragma once

/* Returns the exit status, and prints its own errors. */
int cli_get_replicas(const char *path);
