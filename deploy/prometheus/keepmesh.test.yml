rule_files: [keepmesh.rules.yml]
evaluation_interval: 5s
tests:
  - name: the holder dies and nobody follows
    interval: 5s
    input_series:
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb1"}', values: '1 1 1 stale'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb2"}', values: '0x12'}
    alert_rule_test:
      - {eval_time: 20s, alertname: KeepmeshNobodyHolds, exp_alerts: []}
      - eval_time: 30s
        alertname: KeepmeshNobodyHolds
        exp_alerts:
          - exp_labels: {severity: critical, vrrp_instance: VI_1, family: ipv4}
            exp_annotations:
              summary: "Nobody holds VI_1"
              description: "None of lb2 is MASTER. On any node, run: keepmesh explain VI_1"
  - name: nobody holds, two hold, one is at fault
    interval: 5s
    input_series:
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb1"}', values: '0x12'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb2"}', values: '0x12'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_2",family="ipv4",state="MASTER",instance="lb1"}', values: '1x12'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_2",family="ipv4",state="MASTER",instance="lb2"}', values: '1x12'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="FAULT",instance="lb2"}', values: '1x24'}
      - {series: 'keepmesh_vrrp_instance_verified{vrrp_instance="VI_2",family="ipv4",instance="lb1"}', values: '0x12'}
      - {series: 'keepmesh_alarms_of_instance{instance="lb1",kind="arrival",severity="warning",vrrp_instance="VI_2"}', values: '1x12'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_1",family="ipv4",address="10.0.0.100/24",instance="lb1"}', values: '0x12'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_2",family="ipv4",address="10.0.0.200/24",instance="lb1"}', values: '0 0 1x12'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_2",family="ipv4",address="10.0.0.200/24",instance="lb2"}', values: '0 0 0 1x12'}
    alert_rule_test:
      - {eval_time: 30s, alertname: KeepmeshAddressConflict, exp_alerts: []}
      - eval_time: 30s
        alertname: KeepmeshNobodyHolds
        exp_alerts:
          - exp_labels: {severity: critical, vrrp_instance: VI_1, family: ipv4}
            exp_annotations:
              summary: "Nobody holds VI_1: 10.0.0.100/24"
              description: "None of lb1, lb2 is MASTER. On any node, run: keepmesh explain VI_1"
      - eval_time: 30s
        alertname: KeepmeshTwoHolders
        exp_alerts:
          - exp_labels: {severity: critical, vrrp_instance: VI_2, family: ipv4}
            exp_annotations:
              summary: "2 nodes hold VI_2 at once: 10.0.0.200/24"
              description: "These nodes are MASTER and do not hear each other: lb1, lb2. On any node, run: keepmesh explain VI_2"
      - {eval_time: 20s, alertname: KeepmeshAddressNotReached, exp_alerts: []}
      - eval_time: 35s
        alertname: KeepmeshAddressNotReached
        exp_alerts:
          - exp_labels: {severity: critical, vrrp_instance: VI_2, family: ipv4, instance: lb1}
            exp_annotations:
              summary: "No other node reaches VI_2 at its holder: 10.0.0.200/24"
              description: "lb1 is MASTER, and other nodes get no reply from the address, or one from another host. Check the switches between them, and look for a duplicate IP."
      - eval_time: 65s
        alertname: KeepmeshFault
        exp_alerts:
          - exp_labels: {severity: warning, vrrp_instance: VI_1, family: ipv4, state: FAULT, instance: lb2}
            exp_annotations:
              summary: "VI_1 is in FAULT on lb2: 10.0.0.100/24"
              description: "It cannot take over. On that node, run: keepmesh explain VI_1"
  - name: two clusters with an instance of one name, and a node that is off
    interval: 5s
    input_series:
      - {series: 'keepmesh_vrrp_instance_state{job="keepmesh-a",vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="a1"}', values: '1x24'}
      - {series: 'keepmesh_vrrp_instance_state{job="keepmesh-b",vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="b1"}', values: '1x24'}
      - {series: 'up{job="keepmesh-b",instance="b1"}', values: '1x24'}
      - {series: 'up{job="keepmesh-b",instance="b2"}', values: '1 0x24'}
    alert_rule_test:
      - {eval_time: 1m, alertname: KeepmeshTwoHolders, exp_alerts: []}
      - eval_time: 1m
        alertname: KeepmeshNodeSilent
        exp_alerts: [{exp_labels: {severity: warning, job: keepmesh-b, instance: b2}, exp_annotations: {summary: "b2 is unreachable", description: "It is powered off or disconnected, or its daemon is not running. On another node, run: keepmesh status"}}]
  - name: late adverts
    interval: 1m
    input_series:
      - {series: 'keepmesh_vrrp_late_timers_total{instance="lb1"}', values: '0+5x10'}
      - {series: 'keepmesh_vrrp_late_timers_total{instance="lb2"}', values: '0 1 2 2 2 2 2 2 2 2'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb1"}', values: '1x9'}
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_2",family="ipv4",state="MASTER",instance="lb1"}', values: '0x9'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_1",family="ipv4",address="10.0.0.100/24",instance="lb1"}', values: '0x9'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_2",family="ipv4",address="10.0.0.200/24",instance="lb1"}', values: '0x9'}
    alert_rule_test:
      - eval_time: 8m
        alertname: KeepmeshLateTimers
        exp_alerts:
          - exp_labels: {severity: warning, instance: lb1}
            exp_annotations:
              summary: "lb1 sends adverts late, and holds 10.0.0.100/24"
              description: "The machine is overloaded or paused. A holder that misses three adverts is replaced. Check its load, steal time and vrrp_rt_priority."
  - name: refused reloads, alarms, flapping, quorum
    interval: 1m
    input_series:
      - {series: 'keepmesh_config_last_reload_refused{instance="lb1"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_events_total{instance="lb1",kind="ALARM"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_alarms{instance="lb2",severity="warning"}', values: '0x5'}
      - {series: 'keepmesh_alarms{instance="lb1",severity="warning"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_alarms{instance="lb1",severity="critical"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_alarms_of_instance{instance="lb1",kind="node",severity="warning",vrrp_instance=""}', values: '1x5'}
      - {series: 'keepmesh_alarms_of_instance{instance="lb1",kind="conflict",severity="critical",vrrp_instance="VI_1"}', values: '1x5'}
      - {series: 'keepmesh_vrrp_instance_became_master_total{vrrp_instance="VI_1",family="ipv4",instance="lb1"}', values: '0 2 4 6 8 10'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_1",family="ipv4",address="10.0.0.100/24",instance="lb1"}', values: '0x9'}
      - {series: 'keepmesh_alarms_by_reason{instance="lb1",reason="other"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_alarms_by_reason{instance="lb2",reason="other"}', values: '0 0 1 1 1 1'}
      - {series: 'keepmesh_alarms_by_kind{instance="lb1",kind="gate"}', values: '0 0 1 1 1 1'}
      - {series: 'up{instance="lb3"}', values: '0x9'}
      - {series: 'up{instance="lb4"}', values: '0x9'}
      - {series: 'keepmesh_mesh_quorum{instance="lb1"}', values: '1 0 0 0 0 0'}
      - {series: 'keepmesh_mesh_failure_tolerance{job="b",instance="lb2"}', values: '0x9'}
      - {series: 'keepmesh_mesh_voters{job="b",instance="lb2"}', values: '3x9'}
      - {series: 'up{job="b",instance="lb5"}', values: '0x9'}
      - {series: 'keepmesh_vrrp_up{instance="lb1"}', values: '1 1 1 0 0 0'}
      - {series: 'keepmesh_virtual_server_up{instance="lb1",virtual_server="web"}', values: '1 0 0 0 0'}
    alert_rule_test:
      - {eval_time: 1m, alertname: KeepmeshReloadRefused, exp_alerts: []}
      - eval_time: 4m
        alertname: KeepmeshReloadRefused
        exp_alerts: [{exp_labels: {severity: warning, instance: lb1}, exp_annotations: {summary: "lb1 refused a reload", description: "The previous configuration stays active and differs from the file. To see the error, run: keepmesh status"}}]
      - eval_time: 4m
        alertname: KeepmeshAlarm
        exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: "keepmesh has alarms: conflict of VI_1 10.0.0.100/24, node", description: "Run keepmesh status and keepmesh events --since 15m on lb1"}}]
      - eval_time: 4m
        alertname: KeepmeshFlapping
        exp_alerts: [{exp_labels: {severity: warning, instance: lb1, vrrp_instance: VI_1, family: ipv4}, exp_annotations: {summary: "VI_1 is flapping on lb1: 10.0.0.100/24", description: "To see the causes, run: keepmesh events --since 10m"}}]
      - eval_time: 4m
        alertname: KeepmeshNoQuorum
        exp_alerts: [{exp_labels: {severity: warning, instance: lb1}, exp_annotations: {summary: "lb1 sees no quorum: no reply from lb3, lb4", description: "Configuration pushes and joins are blocked. Under fencing_policy quorum, addresses need a majority of the voters too."}}]
      - eval_time: 6m
        alertname: KeepmeshNoSpareVoter
        exp_alerts: [{exp_labels: {severity: warning, job: b, instance: lb2}, exp_annotations: {summary: "One more voter failure loses quorum: no reply from lb5", description: "To see which voters are down, run: keepmesh cluster members"}}]
      - eval_time: 4m
        alertname: KeepmeshProcessDoesNotAnswer
        exp_alerts: [{exp_labels: {severity: critical, instance: lb1}, exp_annotations: {summary: "The vrrp process on lb1 has stalled", description: "The kernel has silenced 10.0.0.100/24 on that node, so that other nodes can take over. Check its load and its journal."}}]
      - eval_time: 4m
        alertname: KeepmeshVirtualServerDown
        exp_alerts: [{exp_labels: {severity: critical, instance: lb1, virtual_server: web}, exp_annotations: {summary: "web has too few real servers on lb1", description: "On that node, run: keepmesh lvs"}}]
  - name: the peer of a pair dies, which is one alert
    interval: 1m
    input_series:
      - {series: 'up{job="keepmesh",instance="lb1"}', values: '1x21'}
      - {series: 'up{job="keepmesh",instance="lb2"}', values: '1 0x20'}
      - {series: 'keepmesh_service_cause{job="keepmesh",instance="lb1",state="no_spare",reason="node_down"}', values: '_ 1x20'}
      - {series: 'keepmesh_alarms{job="keepmesh",instance="lb1",severity="warning"}', values: '0 1x20'}
      - {series: 'keepmesh_events_total{job="keepmesh",instance="lb1",kind="ALARM"}', values: '0 1x20'}
      - {series: 'keepmesh_mesh_quorum{job="keepmesh",instance="lb1"}', values: '1 0x20'}
      - {series: 'keepmesh_mesh_voters{job="keepmesh",instance="lb1"}', values: '2x21'}
    alert_rule_test:
      - eval_time: 2m
        alertname: KeepmeshNoSpare
        exp_alerts: [{exp_labels: {severity: warning, job: keepmesh, reason: node_down}, exp_annotations: {summary: "keepmesh is served without a spare (node_down): no reply from lb2", description: "One more failure ends the service. On any node, run: keepmesh status"}}]
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a duplicate IP
    interval: 5s
    input_series:
      - {series: 'keepmesh_vrrp_instance_state{vrrp_instance="VI_1",family="ipv4",state="MASTER",instance="lb1"}', values: '1x12'}
      - {series: 'keepmesh_vrrp_instance_conflict{vrrp_instance="VI_1",family="ipv4",address="10.0.0.100/24",instance="lb1"}', values: '0 0 1x12'}
    alert_rule_test:
      - {eval_time: 15s, alertname: KeepmeshAddressConflict, exp_alerts: []}
      - eval_time: 30s
        alertname: KeepmeshAddressConflict
        exp_alerts:
          - exp_labels: {severity: critical, vrrp_instance: VI_1, family: ipv4, address: 10.0.0.100/24}
            exp_annotations:
              summary: "More than one machine answers for 10.0.0.100/24 (VI_1)"
              description: "Clients reach either machine at random. MASTER: lb1. On any node, keepmesh status names the other machine."
  - name: no node replies, which is one alert
    interval: 1m
    input_series:
      - {series: 'up{job="keepmesh",instance="lb1"}', values: '1 0x20'}
      - {series: 'up{job="keepmesh",instance="lb2"}', values: '1 0x20'}
    alert_rule_test:
      - eval_time: 2m
        alertname: KeepmeshAllNodesSilent
        exp_alerts: [{exp_labels: {severity: critical, job: keepmesh}, exp_annotations: {summary: "No node of keepmesh replies", description: "It is unknown whether a host serves the addresses. Check the hosts, their daemons, and the path from Prometheus."}}]
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a fenced holder is cut off from the other nodes, which is one alert
    interval: 1m
    input_series:
      - {series: 'keepmesh_service_cause{job="keepmesh",instance="lb1",state="no_spare",reason="too_few_votes"}', values: '_ 1x20'}
      - {series: 'keepmesh_service_cause{job="keepmesh",instance="lb2",state="no_spare",reason="node_down"}', values: '_ 1x20'}
      - {series: 'keepmesh_mesh_quorum{job="keepmesh",instance="lb1"}', values: '1 0x20'}
      - {series: 'keepmesh_mesh_quorum{job="keepmesh",instance="lb2"}', values: '1x21'}
    alert_rule_test:
      - eval_time: 3m
        alertname: KeepmeshNoSpare
        exp_alerts: [{exp_labels: {severity: warning, job: keepmesh, reason: node_down}, exp_annotations: {summary: "keepmesh is served without a spare (node_down); lb1 is cut off", description: "One more failure ends the service. On any node, run: keepmesh status"}}]
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertstate="firing"}[20m]))
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 1}]
  - name: a refused reload is repaired; lb1 keeps another alarm of that kind, and lb2 has an earlier release
    interval: 1m
    input_series:
      - {series: 'keepmesh_config_last_reload_refused{instance="lb1"}', values: '0 1 1 0x9'}
      - {series: 'keepmesh_config_reloads_refused_total{instance="lb1"}', values: '0 1x11'}
      - {series: 'keepmesh_alarms_by_kind{instance="lb1",kind="reload"}', values: '1x12'}
      - {series: 'keepmesh_config_reloads_refused_total{instance="lb2"}', values: '0 1x11'}
      - {series: 'keepmesh_alarms_by_kind{instance="lb2",kind="reload"}', values: '0 1 1 0x9'}
    alert_rule_test:
      - {eval_time: 0m, alertname: KeepmeshReloadRefused, exp_alerts: []}
      - {eval_time: 4m, alertname: KeepmeshReloadRefused, exp_alerts: []}
    promql_expr_test:
      - expr: count(ALERTS{alertname="KeepmeshReloadRefused"})
        eval_time: 2m
        exp_samples: [{labels: '{}', value: 2}]
