/* write_buffer.h - the layer in front of SQLite that holds small transactions in memory and in a
 * redo log.
 *
 * A SQLite transaction takes about 25 to 80 us, which would be most of the cost of a put. A
 * transaction that only applies small records, or adds or removes intents, is therefore appended
 * to the redo log (redo.h) and kept in the memtable (memtable.h), which reads check first. Any
 * other write, and any read of more than one record by the writer, first flushes the buffer into
 * the tables. A flush is one SQLite transaction that stores only the newest record of each key.
 *
 * Chunks are buffered too. Their data goes directly to the chunk file (chunk_file.h), and the
 * log records only its location. A sync may also copy the data into the log.
 *
 * The log stays small, because the flush of several MiB would pause the node for hundreds of
 * milliseconds.
 *
 * Invariants
 * - Once a non-durable commit has returned, it survives a crash of the process, as a SQLite
 *   commit does.
 * - Everything in the write buffer was committed after everything in the tables. The tables
 *   never contain a transaction without all earlier ones, even after a power failure.
 * - After a durable commit, the write buffer is on stable storage, and so is the state of the
 *   tables that it builds on. If the tables are already synced, syncing the redo log is
 *   enough. Otherwise the buffer is flushed and the tables are synced. A durable log entry is
 *   never overwritten before its changes are durable in the tables.
 * - If the redo log cannot be written, or disk space is low, transactions go directly to
 *   SQLite.
 * - If the redo log is found to have lost a durable commit that its mirror cannot restore, the
 *   replica fails to open with QFS_REPLICA_ERROR_CORRUPT and keeps its log. The tables still
 *   hold a consistent older state.
 *
 * A reader sees buffered changes in record_get, record_list, numbered, chunk_get, chunk_list,
 * chunk_skip_empty, intent_get and intent_list. Its scans (record_scan, tombstone_scan, record_walk,
 * object_records, chunk_scan, chunk_walk) see only the tables, as the sqlite3 shell does.
 *
 * This layer implements qfs_sqlite_replica_open and qfs_sqlite_replica_open_reader.
 *
 * Threading and errors: as in replica.h.
 */
#pragma once

#include "storage/sqlite/salvage/salvage.h"
#include "storage/sqlite/tables/tables.h"
