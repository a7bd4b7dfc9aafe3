/* counters.c - the table of the engine's counters and their external names. See counters.h. */
#include "fs/control/metrics/counters.h"

#define OF(field) offsetof(QfsEngineCounters, field)

const ControlCounter control_counters[] = {
    {OF(puts), "puts", NULL, "puts_total", "",
     "Writes, creations and changes of attributes that were asked for."},
    {OF(gets), "gets", NULL, "gets_total", "", "Gets that were asked for."},
    {OF(deletes), "deletes", NULL, "deletes_total", "", "Deletes that were asked for."},
    {OF(renames), "renames", NULL, "renames_total", "", "Renames that were asked for."},
    {OF(acknowledged), "acknowledged", NULL, "acknowledged_total", "",
     "Changes that a majority acknowledged."},
    {OF(timed_out), "timed_out", NULL, "timeouts_total", "", "Changes whose outcome is unknown."},
    {OF(refused), "refused", NULL, "refused_total", "",
     "Changes that were refused for lack of a quorum, without effect."},
    {OF(node_reads), NULL, NULL, "node_reads_total", "", "Direct reads of the nodes' replicas."},
    {OF(hedged), NULL, NULL, "hedged_reads_total", "",
     "Reads that another node was asked as well, because one was late."},
    {OF(bad_records), "bad_records", "bad records found", "bad_rows_total", "{kind=\"record\"}",
     "Rows that did not match their checksum."},
    {OF(bad_chunks), "bad_chunks", "bad chunks found", "bad_rows_total", "{kind=\"chunk\"}", NULL},
    {OF(repaired_records), "mended_records", "records mended", "mended_rows_total",
     "{kind=\"record\"}",
     "Rows that were replaced by a good copy, or taken away because most holders have none."},
    {OF(repaired_chunks), "mended_chunks", "chunks mended", "mended_rows_total", "{kind=\"chunk\"}",
     NULL},
    {OF(lost_rows), NULL, NULL, "lost_rows_total", "",
     "Bad rows for which there was no good copy."},
    {OF(quarantined), "replicas_set_aside", "replicas set aside", "replicas_set_aside_total", "",
     "Replicas that could not be used and were kept under another name."},
    {OF(chunks_reclaimed), "gc_chunks", NULL, "chunks_reclaimed_total", "",
     "Chunk rows that no value had, which were discarded."},
    {OF(copied_records), NULL, NULL, "catchup_copied_total", "{kind=\"record\"}",
     "What was copied to nodes that caught up or took over from others."},
    {OF(copied_chunks), NULL, NULL, "catchup_copied_total", "{kind=\"chunk\"}", NULL},
    {OF(tombstones_collected), "gc_collected", NULL, NULL, NULL, NULL},
    {OF(written_back), NULL, NULL, "repairs_total", "{kind=\"write_back\"}",
     "Versions that a read wrote back to a majority, and unusable replicas that were wiped to be "
     "copied anew."},
    {OF(rebuilt), "replicas_rebuilt", "replicas rebuilt", "repairs_total", "{kind=\"rebuild\"}",
     NULL},
    {OF(lost_values), "lost_values", NULL, "lost_values_total", "",
     "Values that were removed because their data was only at nodes that were evicted."},
    {OF(recreated_directories), "remade_directories", "lost directories made anew",
     "remade_directories_total", "",
     "Directories that were lost, and made anew for what is in them."},
};
const guint control_n_counters = G_N_ELEMENTS(control_counters);
