rule_files: [../../../../monitoring/alerts.yml]
tests:
  - name: two short episodes in DNS
    interval: 1m
    input_series:
      - {series: 'consul_dns_steered{job="c", instance="i", level="zone"}', values: '0x30'}
      - {series: 'consul_dns_last_resort{job="c", instance="i", service="web"}', values: '_x10 40x9 41x9'}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{service="web"}', value: 1}]
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 18m
        exp_samples: []
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 21m
        exp_samples: [{labels: '{service="web"}', value: 1}]
  - name: two short episodes in the mesh
    interval: 1m
    input_series:
      - {series: 'consul_dns_steered{job="c", instance="i", level="zone"}', values: '0x30'}
      - {series: 'consul_mesh_proxy_last_resort{job="c", instance="i", service="web"}', values: '_x10 40x9 41x9'}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{service="web"}', value: 1}]
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 18m
        exp_samples: []
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 21m
        exp_samples: [{labels: '{service="web"}', value: 1}]
  - name: an old episode after a gap in the scrapes
    interval: 1m
    input_series:
      - {series: 'consul_dns_steered{job="c", instance="i", level="zone"}', values: '0x4 _x15 0x9'}
      - {series: 'consul_dns_last_resort{job="c", instance="i", service="web"}', values: '40x4 _x15 40x9'}
    promql_expr_test:
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: count by (service) (ALERTS{alertname="ConsulServiceOnLastResort", alertstate="firing"})
        eval_time: 21m
        exp_samples: []
