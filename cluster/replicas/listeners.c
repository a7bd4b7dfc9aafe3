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
    .replica_sets_changed = {qfs_writes_resend_to_new_replicas, qfs_sync_round_schedule},
    .writes_may_go_on = {qfs_writes_dispatch},
    .node_lost = {qfs_hedged_reads_peer_lost, qfs_writes_forget_peer, qfs_idle_forget_peer,
                  qfs_recovery_peer_changed},
    .node_evicted = {qfs_scrub_after_loss, qfs_writes_uncertain},
    .before_deletion = {qfs_budget_before_deletion},
    .losses_accepted = {qfs_scrub_after_loss, qfs_history_keys_lost},
    .durable_mark = {qfs_op_node_poll},
    .before_change = {qfs_history_before_change},
    .out_of_space = {qfs_budget_out_of_space},
    .chunks_orphaned = {qfs_chunk_gc_want},
    .chunks_uncertain = {qfs_chunk_gc_unprove},
    .deadlines_held = {qfs_ops_extend_deadlines, qfs_hedged_reads_extend_deadlines},
    .bad_row = {qfs_repair_bad_row},
    .replicas_differ = {qfs_repair_difference},
    .chunk_missing = {qfs_repair_missing},
    .write_sent = {qfs_chunk_gc_note_write, qfs_object_sweep_note_write, qfs_repair_note_write},
    .spans_grew = {qfs_chunk_gc_note_spans},
    .key_changed = {qfs_repairs_recheck_key},
    .record_lost = {qfs_history_record_lost},
};
