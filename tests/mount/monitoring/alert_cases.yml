# Cases for `promtool test rules`. In each, only one of the instances must raise the alert.
rule_files: [../../../fs/dist/monitoring/alerts.yml]
tests:
  - name: a small etcd raises an alert before writes fail at 45% of its quota
    interval: 1m
    input_series:
      - {series: 'quorumfs_etcd_quota_bytes{instance="small"}', values: 64000000x10}
      - {series: 'quorumfs_etcd_database_used_bytes{instance="small"}', values: 27000000x10}
      - {series: 'quorumfs_etcd_quota_bytes{instance="large"}', values: 2000000000x10}
      - {series: 'quorumfs_etcd_database_used_bytes{instance="large"}', values: 1200000000x10}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="QuorumfsEtcdNearlyFull", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{instance="small"}', value: 1}]
  - name: refused writes raise an alert only if they continue
    interval: 1m
    input_series:
      - {series: 'quorumfs_refused_total{instance="lasting"}', values: 0+1x20}
      - {series: 'quorumfs_refused_total{instance="passing"}', values: 0 1x19}
    promql_expr_test:
      - expr: count by (instance) (last_over_time(ALERTS{alertname="QuorumfsWritesRefused", alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{instance="lasting"}', value: 1}]
