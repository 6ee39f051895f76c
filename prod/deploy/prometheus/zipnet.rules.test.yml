# promtool test rules zipnet.rules.test.yml
#
# Each test asks for all alerts that fire, so an alert that fires beside the expected one is a failure as well.
rule_files:
  - agreed-hour.rules.yml
  - zipnet.rules.yml
evaluation_interval: 15s

tests:
  - name: a healthy instance is silent, though one connection was refused long ago
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x240'}
      - {series: 'up{job="zipnet",instance="b:9100"}', values: '1x240'}
      - {series: 'up{job="zipnet",instance="c:9100"}', values: '1x240'}
      - {series: 'up{job="zipnet",instance="g:9100"}', values: '1x240'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="acme",instance="a:9100"}', values: '1x100 0x139'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="acme",instance="b:9100"}', values: '0x100 1x139'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="acme",instance="c:9100"}', values: '0x240'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="a:9100"}', values: '1000+50x240'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="b:9100"}', values: '990+50x240'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="c:9100"}', values: '960+50x240'}
      - {series: 'zipnet_rounds_opened_total{instance_name="acme",instance="a:9100"}', values: '0+5x240'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="a:9100"}', values: '0+5x240'}
      - {series: 'zipnet_rounds_abandoned_total{instance_name="acme",instance="a:9100",reason="no-aggregate"}', values: '1x240'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '2x240'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="b:9100"}', values: '3x240'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="c:9100"}', values: '1x240'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="3"}', values: '0+5x240'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="5"}', values: '0+5x240'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="+Inf"}', values: '0+5x240'}
      - {series: 'zipnet_roster_servers{instance_name="acme",instance="a:9100"}', values: '3x240'}
      - {series: 'zipnet_roster_servers_live{instance_name="acme",instance="a:9100"}', values: '3x240'}
      - {series: 'zipnet_server_registry_size{instance_name="acme",instance="a:9100"}', values: '3x240'}
      - {series: 'zipnet_client_registry_size{instance_name="acme",instance="a:9100"}', values: '4x240'}
      - {series: 'zipnet_client_registry_size{instance_name="acme",instance="g:9100"}', values: '4x240'}
      - {series: 'zipnet_min_participants{instance_name="acme",instance="a:9100"}', values: '2x240'}
      - {series: 'zipnet_min_participants{instance_name="acme",instance="b:9100"}', values: '3x240'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="group-proof"}', values: '_x20 7x219'}
      - {series: 'zipnet_build_info{instance_name="acme",instance="a:9100",role="server",version="0.1.0"}', values: '1x240'}
      - {series: 'zipnet_build_info{instance_name="acme",instance="b:9100",role="server",version="0.1.0"}', values: '1x240'}
      # Clients are upgraded by their own operators.
      - {series: 'zipnet_build_info{instance_name="acme",instance="k:9100",role="client",version="0.0.9"}', values: '1x240'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 60m
        exp_samples: []
      # The recorded series exist, so the silence is not due to missing data.
      - expr: count by (__name__) ({__name__=~"zipnet:.*"})
        eval_time: 60m
        exp_samples:
          - {labels: 'zipnet:absence_expected', value: 1}
          - {labels: 'zipnet:committed_index_lag', value: 3}
          - {labels: 'zipnet:hello_rejected:increase10m', value: 1}
          - {labels: 'zipnet:round_duration_seconds:p99', value: 1}
          - {labels: 'zipnet:round_patience_seconds', value: 1}
          - {labels: 'zipnet:round_stalled_seconds', value: 1}
          - {labels: 'zipnet:rounds_abandoned:increase10m', value: 1}
          - {labels: 'zipnet:rounds_finalized:increase10m', value: 1}

  - name: a rolling restart pauses rounds for less than a minute, and wakes nobody
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'up{job="zipnet",instance="b:9100"}', values: '1x8 0x1 1x10'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="acme",instance="a:9100"}', values: '0x9 1x10'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="acme",instance="b:9100"}', values: '1x7 stale _x1 0x9'}
      - {series: 'zipnet_server_registry_size{instance_name="acme",instance="a:9100"}', values: '2x7 1x2 2x9'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '2x8 15+15x3 2x8'}
      - {series: 'zipnet_roster_servers{instance_name="acme",instance="a:9100"}', values: '2x20'}
      - {series: 'zipnet_roster_servers_live{instance_name="acme",instance="a:9100"}', values: '2x7 1x3 2x9'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 2m15s, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="pending"})', eval_time: 2m15s, exp_samples: [{labels: '{alertname="ZipnetNotOneLeader"}', value: 1}, {labels: '{alertname="ZipnetRosterServerNotLive"}', value: 1}, {labels: '{alertname="ZipnetTargetDown"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: []}

  - name: a server that starts again and again does not hide that there are no rounds
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x40'}
      - {series: 'up{job="zipnet",instance="c:9100"}', values: '1x40'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="a:9100"}', values: '70x40'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="b:9100"}', values: '70x40'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="c:9100"}', values: '0x40'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '3+15x40'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="b:9100"}', values: '4+15x40'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="c:9100"}', values: '5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5'}
      # No server of this instance has finalized a round since its start.
      - {series: 'zipnet_rounds_finalized_total{instance_name="fresh",instance="d:9100"}', values: '0x40'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="fresh",instance="e:9100"}', values: '0x40'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="fresh",instance="d:9100"}', values: '3+15x40'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="fresh",instance="e:9100"}', values: '5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5 20 35 5'}
    promql_expr_test:
      - expr: count by (alertname, instance_name) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="ZipnetRoundsStalled",instance_name="acme"}', value: 1}
          - {labels: '{alertname="ZipnetRoundsStalled",instance_name="fresh"}', value: 1}

  - name: what was counted before Prometheus looked wakes nobody, and what is counted then does
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x40'}
      # This node was down for a while, and its counter belongs to a later process.
      - {series: 'up{job="zipnet",instance="b:9100"}', values: '0x8 1x31'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="duplicate-identity"}', values: '7x40'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="b:9100",kind="hello",reason="two-logs"}', values: '_x9 7x31'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="two-logs"}', values: '_x20 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, instance) (ALERTS{alertname=~"ZipnetDuplicateIdentity|ZipnetTwoLogs"})', eval_time: 0m, exp_samples: []}
      - {expr: 'count by (alertname, instance) (ALERTS{alertname=~"ZipnetDuplicateIdentity|ZipnetTwoLogs"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (alertname, instance) (ALERTS{alertname=~"ZipnetDuplicateIdentity|ZipnetTwoLogs"})', eval_time: 6m, exp_samples: [{labels: '{alertname="ZipnetTwoLogs",instance="a:9100"}', value: 1}]}

  - name: no round is finalized
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="a:9100"}', values: '70x20'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="b:9100"}', values: '70x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '3+15x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="b:9100"}', values: '4+15x20'}
      # Another instance goes on.
      - {series: 'zipnet_round_stalled_seconds{instance_name="other",instance="d:9100"}', values: '18x20'}
    alert_rule_test:
      # A round may take 22.5 s, and the alert waits another minute.
      - {alertname: ZipnetRoundsStalled, eval_time: 1m15s, exp_alerts: []}
      - alertname: ZipnetRoundsStalled
        eval_time: 2m
        exp_alerts:
          - exp_labels: {instance_name: acme, severity: critical}
            exp_annotations:
              summary: "acme: no round was finalized for 2m 3s"
              action: Ask any server `zipnet status`. It names the cause in words and what helps; zipnet_round_stall_cause shows its name at every node.
              runbook: docs/procedures/diagnose-stalled-rounds.md
    promql_expr_test:
      - expr: count by (alertname, instance_name) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ZipnetRoundsStalled", instance_name="acme"}', value: 1}]

  - name: one server has no rounds
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="a:9100"}', values: '70+5x20'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="b:9100"}', values: '70x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '2x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="b:9100"}', values: '4+15x20'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ZipnetServerBehind", instance="b:9100"}', value: 1}]

  - name: an aggregator and clients have no rounds, with and without servers that are watched
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      # This instance's servers report the stall, so the nodes that wait for them raise no further alerts.
      - {series: 'zipnet_rounds_finalized_total{instance_name="all",instance="a:9100"}', values: '70x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="all",instance="a:9100"}', values: '30+15x20'}
      - {series: 'zipnet_build_info{instance_name="all",instance="a:9100",role="server",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_build_info{instance_name="all",instance="b:9100",role="aggregator",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="all",instance="a:9100",cause="unsigned"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="all",instance="b:9100",cause="no-header"}', values: '1x20'}
      # This instance's servers keep running, but an aggregator has stalled, and so has a client, for two causes.
      - {series: 'zipnet_rounds_finalized_total{instance_name="own",instance="c:9100"}', values: '70+5x20'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="own",instance="c:9100"}', values: '2x20'}
      - {series: 'zipnet_build_info{instance_name="own",instance="c:9100",role="server",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_build_info{instance_name="own",instance="d:9100",role="aggregator",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_build_info{instance_name="own",instance="e:9100",role="client",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="own",instance="d:9100",cause="not-approved"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="own",instance="e:9100",cause="connect-timeout"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="own",instance="e:9100",cause="aggregator-unreachable"}', values: '1x20'}
      # No server of this instance is scraped, and every scraped node has stalled.
      - {series: 'zipnet_build_info{instance_name="none",instance="f:9100",role="aggregator",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_build_info{instance_name="none",instance="g:9100",role="client",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="none",instance="f:9100",cause="no-header"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="none",instance="g:9100",cause="no-broadcast"}', values: '1x20'}
      # No server of this instance is scraped either, but one of its two clients has rounds.
      - {series: 'zipnet_build_info{instance_name="some",instance="h:9100",role="client",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_build_info{instance_name="some",instance="i:9100",role="client",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="some",instance="h:9100",cause="barred"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="some",instance="i:9100",cause="no-broadcast"}', values: '0x20'}
      # This stall is too short for an alert.
      - {series: 'zipnet_build_info{instance_name="short",instance="j:9100",role="client",version="0.1.0"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="short",instance="j:9100",cause="no-broadcast"}', values: '1x3 0x16'}
    alert_rule_test:
      - alertname: ZipnetNoRoundsSeen
        eval_time: 4m
        exp_alerts:
          - exp_labels: {instance_name: none, severity: critical}
            exp_annotations:
              summary: "none: none of the aggregators and clients that are watched has rounds (2)"
              action: >-
                Ask the aggregator `zipnet status`, or if it is not yours, a client. If it names nothing of its own, the operators
                of the servers know more.
              runbook: docs/procedures/diagnose-stalled-rounds.md
    promql_expr_test:
      - expr: count by (alertname, instance_name, instance) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="ZipnetRoundsStalled", instance_name="all"}', value: 1}
          - {labels: '{alertname="ZipnetNodeStalled", instance_name="own", instance="d:9100"}', value: 1}
          - {labels: '{alertname="ZipnetNodeStalled", instance_name="own", instance="e:9100"}', value: 1}
          - {labels: '{alertname="ZipnetNoRoundsSeen", instance_name="none"}', value: 1}
          - {labels: '{alertname="ZipnetNodeStalled", instance_name="some", instance="h:9100"}', value: 1}

  - name: rounds are given up
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x80'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="acme",instance="a:9100"}', values: '100+1x80'}
      - {series: 'zipnet_rounds_abandoned_total{instance_name="acme",instance="a:9100",reason="missing-partial"}', values: '0+2x80'}
      - {series: 'zipnet_rounds_abandoned_total{instance_name="acme",instance="b:9100",reason="missing-partial"}', values: '0+2x80'}
      - {series: 'zipnet_rounds_abandoned_total{instance_name="acme",instance="a:9100",reason="no-aggregate"}', values: '3x80'}
    promql_expr_test:
      - expr: count by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="ZipnetRoundsAbandoned", reason="missing-partial"}', value: 1}]

  - name: one coded instance keeps losing series, and another has lost one
    interval: 15s
    input_series:
      - {series: 'zipnet_coded_series_incomplete_total{instance_name="acme",instance="a:9100"}', values: '0+1x80'}
      - {series: 'zipnet_coded_series_incomplete_total{instance_name="calm",instance="b:9100"}', values: '0x60 1x20'}
    promql_expr_test:
      - expr: count by (instance_name) (ALERTS{alertname="ZipnetSeriesIncomplete",alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{instance_name="acme"}', value: 1}]

  - name: one instance has noise, one is overloaded, and one has a little of both
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="calm:9100"}', values: '1x80'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="noisy",instance="noisy:9100"}', values: '0+5x80'}
      - {series: 'zipnet_rounds_spoiled_total{instance_name="noisy",instance="noisy:9100"}', values: '0+1x80'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="full",instance="full:9100"}', values: '0+5x80'}
      - {series: 'zipnet_rounds_saturated_total{instance_name="full",instance="full:9100"}', values: '0+3x80'}
      - {series: 'zipnet_rounds_finalized_total{instance_name="calm",instance="calm:9100"}', values: '0+5x80'}
      - {series: 'zipnet_rounds_spoiled_total{instance_name="calm",instance="calm:9100"}', values: '0x60 5x20'}
      - {series: 'zipnet_rounds_saturated_total{instance_name="calm",instance="calm:9100"}', values: '0+2x80'}
    promql_expr_test:
      - expr: count by (alertname, instance_name) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="ZipnetRoundsSpoiled", instance_name="noisy"}', value: 1}
          - {labels: '{alertname="ZipnetRoundsSaturated", instance_name="full"}', value: 1}

  - name: rounds take almost as long as they may
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x120'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="12"}', values: '0+9x120'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="15"}', values: '0+10x120'}
      - {series: 'zipnet_round_duration_seconds_bucket{instance_name="acme",instance="a:9100",le="+Inf"}', values: '0+10x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="ZipnetRoundsSlow"}', value: 1}]

  - name: two lead, and elsewhere nobody; where not all are watched, nothing is said
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="two",instance="a:9100"}', values: '1x20'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="two",instance="b:9100"}', values: '1x20'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="none",instance="c:9100"}', values: '0x20'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="none",instance="d:9100"}', values: '0x20'}
      - {series: 'zipnet_server_registry_size{instance_name="none",instance="c:9100"}', values: '2x20'}
      - {series: 'mosaik_groups_leader_is_local{instance_name="some",instance="e:9100"}', values: '0x20'}
      - {series: 'zipnet_server_registry_size{instance_name="some",instance="e:9100"}', values: '3x20'}
    promql_expr_test:
      - expr: count by (alertname, instance_name) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="ZipnetNotOneLeader", instance_name="two"}', value: 1}
          - {labels: '{alertname="ZipnetNotOneLeader", instance_name="none"}', value: 1}

  - name: a server of the roster is away
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_roster_servers{instance_name="acme",instance="a:9100"}', values: '3x20'}
      - {series: 'zipnet_roster_servers_live{instance_name="acme",instance="a:9100"}', values: '2x20'}
    alert_rule_test:
      - alertname: ZipnetRosterServerNotLive
        eval_time: 4m
        exp_alerts:
          - exp_labels: {instance_name: acme, instance: "a:9100", severity: warning}
            exp_annotations:
              summary: "acme: a:9100 does not reach 1 of the servers of the roster"
              action: "`zipnet members` shows which. Start it again with the same secrets and its state folder; rounds wait for it."
              runbook: docs/procedures/handle-a-server-outage.md
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ZipnetRosterServerNotLive"}', value: 1}]

  - name: the log stands still at one server
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x60'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="a:9100"}', values: '1000+50x60'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="b:9100"}', values: '1000+50x10 1500x49'}
      # This one comes back after a while and catches up.
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="c:9100"}', values: '1000+50x10 _x10 1600 2000+50x40'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: [{labels: '{alertname="ZipnetCommittedIndexDiverges", instance="b:9100"}', value: 1}]

  - name: the log stands still everywhere, at different entries, and begins again elsewhere
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x60'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="a:9100"}', values: '1000x60'}
      - {series: 'mosaik_groups_committed_index{instance_name="acme",instance="b:9100"}', values: '900x60'}
      - {series: 'mosaik_groups_committed_index{instance_name="anew",instance="c:9100"}', values: '9000x20 0+50x39'}
      - {series: 'mosaik_groups_committed_index{instance_name="anew",instance="d:9100"}', values: '9000x20 0+50x39'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 14m
        exp_samples: [{labels: '{alertname="ZipnetCommittedIndexDiverges", instance="b:9100"}', value: 1}]

  - name: an upgrade was left half done
    interval: 1m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x120'}
      - {series: 'zipnet_build_info{instance_name="acme",instance="a:9100",role="server",version="0.1.0"}', values: '1x120'}
      - {series: 'zipnet_build_info{instance_name="acme",instance="b:9100",role="server",version="0.1.1"}', values: '1x120'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 59m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples: [{labels: '{alertname="ZipnetMixedVersions"}', value: 1}]

  - name: a floor of one, and fewer clients than another floor
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_min_participants{instance_name="acme",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_client_registry_size{instance_name="acme",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_min_participants{instance_name="few",instance="b:9100"}', values: '5x20'}
      - {series: 'zipnet_client_registry_size{instance_name="few",instance="b:9100"}', values: '4x20'}
    promql_expr_test:
      - expr: count by (alertname, instance_name) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="ZipnetNoAnonymity", instance_name="acme"}', value: 1}
          - {labels: '{alertname="ZipnetTooFewClients", instance_name="few"}', value: 1}

  - name: connections are refused, each reason by its own alert, the first time as well as the hundredth
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x80'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="group-proof"}', values: '_x60 1x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="duplicate-identity"}', values: '99x60 100x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="two-logs"}', values: '_x60 3x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="parameters"}', values: '_x60 3x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="wire-version"}', values: '_x60 3x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="machine-signature"}', values: '_x60 3x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x60 1+1x20'}
      # Refused unregistered peers and refused protocol messages raise no alert.
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="hello",reason="malformed"}', values: '_x60 3x20'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="partial",reason="wrong-round"}', values: '0+9x80'}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS)', eval_time: 14m, exp_samples: []}
      - expr: count by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="ZipnetWrongCommitteeSecret", reason="group-proof"}', value: 1}
          - {labels: '{alertname="ZipnetDuplicateIdentity", reason="duplicate-identity"}', value: 1}
          - {labels: '{alertname="ZipnetTwoLogs", reason="two-logs"}', value: 1}
          - {labels: '{alertname="ZipnetUnlistedVoter", reason="not-listed"}', value: 1}
          - {labels: '{alertname="ZipnetIncompatibleBuild", reason="parameters"}', value: 1}
          - {labels: '{alertname="ZipnetIncompatibleBuild", reason="wire-version"}', value: 1}
          - {labels: '{alertname="ZipnetIncompatibleBuild", reason="machine-signature"}', value: 1}

  - name: a majority has approved an aggregator that one operator has not named
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="acme",instance="a:9100",cause="aggregator-not-named"}', values: '0x8 1x12'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ZipnetAggregatorNotNamed"})', eval_time: 1m, exp_samples: []}
      - expr: count(ALERTS{alertname="ZipnetAggregatorNotNamed", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{}', value: 1}

  - name: the state of a server diverges
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="acme",instance="a:9100",cause="diverged"}', values: '0x8 1x12'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ZipnetStateDiverged"})', eval_time: 1m, exp_samples: []}
      - expr: count(ALERTS{alertname="ZipnetStateDiverged", alertstate="firing"})
        eval_time: 4m
        exp_samples:
          - {labels: '{}', value: 1}

  - name: evidence ends soon, as two nodes see it
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x80'}
      - {series: 'zipnet_evidence_ending{instance_name="acme",instance="a:9100",reason="release-retired"}', values: '0x20 1x60'}
      - {series: 'zipnet_evidence_ending{instance_name="acme",instance="b:9100",reason="release-retired"}', values: '0x20 2x60'}
      - {series: 'zipnet_evidence_ending{instance_name="acme",instance="b:9100",reason="tcb-status"}', values: '1x20 0x60'}
    promql_expr_test:
      - expr: count by (alertname, reason) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples: [{labels: '{alertname="ZipnetEvidenceEnding", reason="release-retired"}', value: 1}]

  - name: a node does not answer
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '0x20'}
      - {series: 'up{job="other",instance="a:80"}', values: '0x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="ZipnetTargetDown", job="zipnet"}', value: 1}]

  - name: nothing is watched
    interval: 15s
    input_series:
      - {series: 'up{job="other",instance="a:80"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="ZipnetNothingWatched"}', value: 1}]

  - name: another program answers at a target
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x80'}
      - {series: 'node_load1{job="zipnet",instance="a:9100"}', values: '1x80'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="ZipnetTargetWithoutMetrics"}', value: 1}]

  - name: an archive stops storing records, and continues after a gap
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="r:9100"}', values: '1x120'}
      - {series: 'zipnet_archive_records_total{instance="r:9100"}', values: '0+5x40 200x39 205+5x39'}
      - {series: 'zipnet_archive_gaps_total{instance="r:9100"}', values: '0x80 1x39'}
    promql_expr_test:
      - {expr: 'count(ALERTS)', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="ZipnetArchiveStalled"}', value: 1}]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="ZipnetArchiveGap"}', value: 1}]

  - name: with an agreed hour, absent members are a warning, also as their registrations expire
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="b:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-envelopes"}', values: '_ 1x19 0x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-clients"}', values: '_x21 1x20'}
      - {series: 'zipnet_round_envelopes_missing{instance_name="example.group",instance="a:9100",reason="absent"}', values: '_ 2x40'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="b:9100",cause="too-few-envelopes"}', values: '_ 1x19 0x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="b:9100",cause="too-few-clients"}', values: '_x21 1x20'}
      - {series: 'zipnet_round_envelopes_missing{instance_name="example.group",instance="b:9100",reason="absent"}', values: '_ 2x40'}
      # The last count of a round stays after the clients have left.
      - {series: 'zipnet_round_envelopes_missing{instance_name="example.group",instance="a:9100",reason="roster-too-small"}', values: '_x21 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 1m30s, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 5m30s, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}

  - name: without an agreed hour, absent members page an operator
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="acme",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="acme",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="acme",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="acme",instance="a:9100",cause="too-few-clients"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, any other cause pages an operator, even one that comes and goes
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="b:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-clients"}', values: '1x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="b:9100",cause="too-few-clients"}', values: '1x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="b:9100",cause="aggregator-away"}', values: '0x19 1x19 0x19 1 0x18 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 1 0 0 0x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 14m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      # A cause that is seen once pages no operator.
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 16m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 23m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, members that decline rounds are not absent
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-envelopes"}', values: '1x40'}
      - {series: 'zipnet_round_envelopes_missing{instance_name="example.group",instance="a:9100",reason="absent"}', values: '1x40'}
      - {series: 'zipnet_round_envelopes_missing{instance_name="example.group",instance="a:9100",reason="roster-too-small"}', values: '0x19 4x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, a missing server pages an operator
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x19 2x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-clients"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}, {labels: '{alertname="ZipnetRosterServerNotLive",severity="warning"}', value: 1}]}

  - name: with an agreed hour, a server that names no cause pages an operator
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="b:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="b:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-clients"}', values: '1x40'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="b:9100",cause="too-few-clients"}', values: '1x19 stale'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, missing envelopes that are not counted as absent page an operator
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-envelopes"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, an aggregator does not speak for a server
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_round_stalled_seconds{instance_name="example.group",instance="a:9100"}', values: '3+15x200'}
      - {series: 'zipnet_roster_servers{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_roster_servers_live{instance_name="example.group",instance="a:9100"}', values: '3x200'}
      - {series: 'zipnet_build_info{instance_name="example.group",instance="g:9100",role="aggregator"}', values: '1x40'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="g:9100",cause="too-few-clients"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 5m, exp_samples: [{labels: '{alertname="ZipnetRoundsStalled",severity="critical"}', value: 1}]}

  - name: with an agreed hour, the operator of only an aggregator is paged for other causes
    interval: 15s
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_build_info{instance_name="example.group",instance="a:9100",role="aggregator"}', values: '1x40'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="too-few-clients"}', values: '1x19 0x20'}
      - {series: 'zipnet_round_stall_cause{instance_name="example.group",instance="a:9100",cause="no-server"}', values: '_x20 1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="ZipnetMembersAbsent",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="ZipnetNoRoundsSeen",severity="critical"}', value: 1}]}

  - name: an operator removes a server, restarts its own, and retires the other in time
    interval: 1m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_server_listed{instance_name="acme",instance="a:9100",peer_id="03"}', values: '1x9 stale'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x10 1 2 stale 1+1x5 6x50'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="03"}', values: '_x10 1 2 stale 1+1x5 6x50'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 11m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 25m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 45m, exp_samples: []}

  - name: a removed server that keeps its vote is a warning, and critical after a day
    interval: 2m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x800'}
      - {series: 'zipnet_server_listed{instance_name="acme",instance="a:9100",peer_id="03"}', values: '1x4 stale'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x5 1+1x800'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="03"}', values: '_x5 1+1x800'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 45m, exp_samples: [{labels: '{alertname="ZipnetRemovedServerVotes",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 24h, exp_samples: [{labels: '{alertname="ZipnetRemovedServerVotes",severity="warning"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 24h15m, exp_samples: [{labels: '{alertname="ZipnetUnlistedVoter",severity="critical"}', value: 1}]}

  - name: a removed server does not hide a voter that was never listed
    interval: 1m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_server_listed{instance_name="acme",instance="a:9100",peer_id="03"}', values: '1x9 stale'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x10 1+1x9 12+2x20'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="03"}', values: '_x10 1+1x30'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="04"}', values: '_x20 1+1x20'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 21m, exp_samples: [{labels: '{alertname="ZipnetUnlistedVoter",severity="critical"}', value: 1}]}

  - name: the list of another server excuses no voter
    interval: 1m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_server_listed{instance_name="acme",instance="b:9100",peer_id="03"}', values: '1x9 stale'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x10 1+1x30'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="03"}', values: '_x10 1+1x30'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{alertname="ZipnetUnlistedVoter",severity="critical"}', value: 1}]}

  - name: an operator who adds a voter to its list ends the alert
    interval: 1m
    input_series:
      - {series: 'up{job="zipnet",instance="a:9100"}', values: '1x200'}
      - {series: 'zipnet_server_listed{instance_name="acme",instance="a:9100",peer_id="04"}', values: '_x20 1x40'}
      - {series: 'zipnet_rejected_total{instance_name="acme",instance="a:9100",kind="voter",reason="not-listed"}', values: '_x10 1+1x9 10x40'}
      - {series: 'zipnet_voter_unlisted_total{instance_name="acme",instance="a:9100",peer_id="04"}', values: '_x10 1+1x9 10x40'}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 19m, exp_samples: [{labels: '{alertname="ZipnetUnlistedVoter",severity="critical"}', value: 1}]}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 21m, exp_samples: []}
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 55m, exp_samples: []}
