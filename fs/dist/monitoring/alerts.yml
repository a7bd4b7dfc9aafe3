# Example alerts for a store that is mounted with -o metrics=9400. To use them, add this to prometheus.yml:
#
#   rule_files: [/usr/share/doc/quorumfs/monitoring/alerts.yml]
#   scrape_configs:
#     - job_name: quorumfs
#       static_configs: [{targets: ['127.0.0.1:9400']}]
groups:
  - name: quorumfs
    rules:
      - alert: QuorumfsGone
        expr: up{job="quorumfs"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The store of {{ $labels.instance }} is not mounted, or its daemon does not answer"
      - alert: QuorumfsCannotWrite
        expr: quorumfs_health == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: all files or some cannot be written"
          description: "'quorumfs status' tells what to do."
      - alert: QuorumfsNodeAway
        expr: quorumfs_node_in_sync == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: node {{ $labels.node }} has not been in sync for 15 minutes"
          description: "'quorumfs status' tells what to do."
      - alert: QuorumfsDiskNearlyFull
        expr: quorumfs_node_disk_free_bytes / (quorumfs_node_disk_total_bytes > 0) < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk of node {{ $labels.node }} has {{ $value | humanizePercentage }} left"
      - alert: QuorumfsNearlyFull # Applies only to a store that is mounted with -o size=.
        expr: quorumfs_value_bytes / (quorumfs_size_max_bytes > 0) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the values take {{ $value | humanizePercentage }} of what they may"
      - alert: QuorumfsDataLost
        expr: quorumfs_lost_files > 0 or quorumfs_given_up_timestamp_seconds > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: data has no good copy any more, or may be lost with nodes that were given up"
      - alert: QuorumfsDamage
        expr: sum by (instance) (increase(quorumfs_bad_rows_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: rows did not match their checksums: look at the disks"
          description: "They are replaced by good copies. 'quorumfs status' tells how many were found."
      - alert: QuorumfsOutcomesUnknown
        expr: increase(quorumfs_timeouts_total[10m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: writes end with ETIMEDOUT"
      - alert: QuorumfsSlowPuts
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(quorumfs_operation_seconds_bucket{operation="put"}[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one put in a hundred takes more than {{ $value | humanizeDuration }}"
      - alert: QuorumfsScrubOverdue # The timestamp is 0 if no scrub has finished. The period is 0 if scrubs are disabled.
        expr: time() - quorumfs_scrub_last_timestamp_seconds > 3 * quorumfs_scrub_period_seconds and quorumfs_scrub_period_seconds > 0
        for: 6h # This delay gives a new store time for its first scrub.
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the replicas were last compared {{ $value | humanizeDuration }} ago, or never"
  - name: quorumfs-etcd # These alerts apply to a store that is mounted with -o engine=etcd.
    rules:
      - alert: QuorumfsMemberAway
        expr: quorumfs_etcd_member_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: etcd at {{ $labels.endpoint }} does not serve"
      - alert: QuorumfsEtcdNearlyFull
        expr: quorumfs_etcd_database_bytes / (quorumfs_etcd_quota_bytes > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: etcd uses {{ $value | humanizePercentage }} of its quota"
      - alert: QuorumfsLeaseLost
        expr: increase(quorumfs_sessions_total[10m]) > 0 and quorumfs_sessions_total > 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: this host was paused or cut off for longer than its lease"
      - alert: QuorumfsLocksLost
        expr: quorumfs_lost_locks > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: locks were lost; writes fail until their holders release them"
      - alert: QuorumfsObjectStoreFails
        expr: quorumfs_bucket_failing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: long values can be neither read nor written"
