/* listeners.c - lists the functions that handle each internal event of the coordinator, in the
 * order in which they are called. */
#include "cluster/replicas/coordinator_private.h"

const QfsListenerTable qfs_listeners = {
    .rebalance_accepted = {qfs_rebalance_stop},
    .view_drafted = {qfs_recovery_mark_view},
    .keys_reassigned = {qfs_catchup_restart_all},
    .layout_ends = {qfs_rebalance_stop},
    .node_in_sync = {qfs_catchup_stop, qfs_scrub_after_return},
    .view_installed = {qfs_recovery_view_done},
    .holders_changed = {qfs_writes_revive, qfs_settle_dirty},
    .writes_may_go_on = {qfs_writes_dispatch},
    .node_lost = {qfs_reads_peer_lost, qfs_writes_forget_peer, qfs_rest_forget_peer,
                  qfs_recovery_peer_changed},
    .node_evicted = {qfs_scrub_after_loss, qfs_writes_uncertain},
    .losses_accepted = {qfs_scrub_after_loss, qfs_past_keys_lost},
    .settled = {qfs_op_node_poll},
    .before_change = {qfs_past_before_change},
    .space_lacks = {qfs_past_give_way},
    .chunks_orphaned = {qfs_chunk_gc_want},
    .chunks_uncertain = {qfs_chunk_gc_unprove},
    .deadlines_held = {qfs_ops_prolong, qfs_reads_prolong},
    .bad_row = {qfs_repair_bad_row},
    .chunk_missing = {qfs_repair_missing},
    .write_sent = {qfs_chunk_gc_note_write, qfs_object_sweep_note_write},
    .spans_grew = {qfs_chunk_gc_note_spans},
    .key_changed = {qfs_repairs_look_again},
    .record_lost = {qfs_past_record_lost},
};
