# Alerts for operators of a zipnet instance, on the metrics of docs/reference/metrics.md.
#
# Prometheus scrapes each node's ZIPNET_METRICS in a job called `zipnet` (see prometheus.yml beside this file). If it
# scrapes only some servers of an instance, the rules that need all of them stay silent.
#
# severity: `critical` should page an operator, and `warning` can wait until morning. The annotation `runbook` names the
# procedure.
groups:
  - name: zipnet-numbers
    rules:
      # How long a round may take: ZIPNET_ROUND_PERIOD and ZIPNET_ROUND_DEADLINE together, here 7.5 s and 15 s, as in a new
      # deployment. The one number to change if the servers are started with others.
      - record: zipnet:round_patience_seconds
        expr: vector(22.5)

      - record: zipnet:round_duration_seconds:p99
        expr: histogram_quantile(0.99, sum by (instance_name, le) (rate(zipnet_round_duration_seconds_bucket[10m])))

      # Every server counts every round: the largest count is the most complete one.
      - record: zipnet:rounds_finalized:increase10m
        expr: max by (instance_name) (increase(zipnet_rounds_finalized_total[10m]))
      - record: zipnet:rounds_abandoned:increase10m
        expr: max by (instance_name, reason) (increase(zipnet_rounds_abandoned_total[10m]))

      # How far each server is behind the one that is furthest ahead.
      - record: zipnet:committed_index_lag
        expr: |
          max by (instance_name) (mosaik_groups_committed_index)
          - on (instance_name) group_right () mosaik_groups_committed_index

      # Refused connections in the last ten minutes. A series that appeared in that time counts from zero, provided that
      # the node was scraped without it. Refusals from before a node was first scraped are ignored.
      - record: zipnet:hello_rejected:increase10m
        expr: |
          (
            (zipnet_rejected_total{kind="hello"} unless zipnet_rejected_total{kind="hello"} offset 10m)
            and count_over_time(zipnet_rejected_total{kind="hello"}[10m])
              < on (instance) group_left () sum by (instance) (sum_over_time(up{job="zipnet"}[10m]))
          )
          or increase(zipnet_rejected_total{kind="hello"}[10m])

  - name: zipnet-rounds
    rules:
      # How long an instance has had no round. A server counts from its own start, so servers that have finalized a
      # round since then are preferred. If there are none, the longest wait is used.
      - record: zipnet:round_stalled_seconds
        expr: |
          min by (instance_name) (
            zipnet_round_stalled_seconds and on (instance_name, instance) zipnet_rounds_finalized_total > 0
          )
          or max by (instance_name) (zipnet_round_stalled_seconds)

      # The nodes that name absent members as the cause of a stall, and nothing else. Clients that decline a round are not
      # absent. Another cause counts for 45 s, so that one which comes and goes still pages an operator.
      - record: zipnet:node_awaits_members
        expr: |
          max by (instance_name, instance) (
            zipnet_round_stall_cause{cause="too-few-clients"} > 0
            or (
              zipnet_round_stall_cause{cause="too-few-envelopes"} > 0
              and on (instance_name, instance) zipnet_round_envelopes_missing{reason="absent"} > 0
              unless on (instance_name, instance) zipnet_round_envelopes_missing{reason!="absent"} > 0
            )
          )
          unless on (instance_name, instance)
          zipnet_round_stall_cause{cause!~"too-few-clients|too-few-envelopes"} > 0
          unless on (instance_name, instance)
          max_over_time(zipnet_round_stall_cause{cause!~"too-few-clients|too-few-envelopes"}[45s]) > 0

      # The instances that expect absence (see agreed-hour.rules.yml), and lack nothing but members. Every scraped server
      # must say so, and must reach the whole roster. If no server is scraped, an aggregator must say so.
      - record: zipnet:stall_expected
        expr: |
          (
            count by (instance_name) (
              zipnet:node_awaits_members
              and on (instance_name, instance) zipnet_round_stalled_seconds
              and on (instance_name, instance) zipnet_roster_servers_live == zipnet_roster_servers
            )
            == count by (instance_name) (zipnet_round_stalled_seconds)
            or (
              count by (instance_name) (
                zipnet:node_awaits_members and on (instance_name, instance) zipnet_build_info{role="aggregator"}
              )
              unless on (instance_name) zipnet_round_stalled_seconds
            )
          )
          and on (instance_name) zipnet:absence_expected

      - alert: ZipnetMembersAbsent
        expr: zipnet:stall_expected
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: rounds wait, because too few members are online"
          action: None outside the agreed hour. During it, the aggregator's `zipnet status` names the absent clients.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      # For a minute: a server that is restarted on purpose may pause rounds for that long (docs/procedures/restart-a-server.md).
      - alert: ZipnetRoundsStalled
        expr: |
          zipnet:round_stalled_seconds > scalar(zipnet:round_patience_seconds)
          unless on (instance_name) zipnet:stall_expected
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: no round was finalized for {{ $value | humanizeDuration }}"
          action: Ask any server `zipnet status`. It names the cause in words and what helps; zipnet_round_stall_cause shows its name at every node.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      - alert: ZipnetServerBehind
        expr: |
          zipnet_round_stalled_seconds > scalar(zipnet:round_patience_seconds)
          and on (instance_name) zipnet:round_stalled_seconds <= scalar(zipnet:round_patience_seconds)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.instance }} has no rounds, others have"
          action: Ask that server `zipnet status`. Compare its ZIPNET_BOOTSTRAP and ZIPNET_ADVERTISE, and whether its UDP port is reachable.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      # How many aggregators and clients of an instance report a stall. An operator without a server has no other
      # signal.
      - record: zipnet:nodes_stalled
        expr: |
          count by (instance_name) (
            max by (instance_name, instance) (zipnet_round_stall_cause) > 0
            and on (instance_name, instance) zipnet_build_info{role!="server"}
          )

      # Every scraped node is stalled and none is a server, so the server alerts above cannot fire.
      - alert: ZipnetNoRoundsSeen
        expr: |
          zipnet:nodes_stalled
          >= on (instance_name) count by (instance_name) (zipnet_build_info{role!="server"})
          unless on (instance_name) zipnet_round_stalled_seconds
          unless on (instance_name) zipnet:stall_expected
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: none of the aggregators and clients that are watched has rounds ({{ $value }})"
          action: >-
            Ask the aggregator `zipnet status`, or if it is not yours, a client. If it names nothing of its own, the operators
            of the servers know more.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      - alert: ZipnetNodeStalled
        expr: |
          max by (instance_name, instance) (zipnet_round_stall_cause) > 0
          and on (instance_name, instance) zipnet_build_info{role!="server"}
          and on (instance_name) (
            zipnet:round_stalled_seconds <= scalar(zipnet:round_patience_seconds)
            or
            (
              zipnet:nodes_stalled
              < on (instance_name) count by (instance_name) (zipnet_build_info{role!="server"})
              unless on (instance_name) zipnet_round_stalled_seconds
            )
          )
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.instance }}, an aggregator or client, has no rounds, others have"
          action: Ask that node `zipnet status`. zipnet_round_stall_cause shows the name of the cause.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      - alert: ZipnetRoundsAbandoned
        expr: |
          zipnet:rounds_abandoned:increase10m
          > on (instance_name) group_left () zipnet:rounds_finalized:increase10m
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: more rounds are given up ({{ $labels.reason }}) than finalized"
          action: >-
            unsigned and missing-partial: the line `round abandoned` names the servers behind missing=, ask those.
            no-aggregate: ask the aggregator `zipnet status`. too-few-envelopes: the line `too few envelopes` counts the clients by reason.
          runbook: docs/procedures/handle-a-server-outage.md

      - alert: ZipnetSeriesIncomplete
        expr: max by (instance_name) (increase(zipnet_coded_series_incomplete_total[10m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: series keep ending early, and their undelivered messages are lost"
          action: >-
            Lower the load, or choose a larger vector. `round abandoned` lines point to clients that miss repeats. If
            ZipnetRoundsSpoiled fires too, the cause is noise and not load.
          runbook: docs/operating/layouts.md

      - alert: ZipnetRoundsSpoiled
        expr: |
          max by (instance_name) (increase(zipnet_rounds_spoiled_total[10m])) / zipnet:rounds_finalized:increase10m > 0.1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: noise spoils {{ $value | humanizePercentage }} of the rounds"
          action: >-
            A client or another node disrupts rounds, and may be the only one that can read them. Ask the members to stop
            publishing and to keep their clients running, then search for it.
          runbook: docs/procedures/find-a-disruptor.md

      - alert: ZipnetRoundsSaturated
        expr: |
          max by (instance_name) (increase(zipnet_rounds_saturated_total[10m])) / zipnet:rounds_finalized:increase10m > 0.5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $value | humanizePercentage }} of the rounds are too full to deliver their messages"
          action: Lower the load, or choose a larger vector. If few members publish, the cause is noise, so search for its source.
          runbook: docs/procedures/find-a-disruptor.md

      # 12 s is the last bucket below the default deadline of 15 s.
      - alert: ZipnetRoundsSlow
        expr: zipnet:round_duration_seconds:p99 > 12
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: the slowest rounds take {{ $value | humanizeDuration }}, close to the deadline"
          action: Look for a server that is short of CPU or far away. Only then raise ZIPNET_ROUND_DEADLINE, on all servers.
          runbook: docs/procedures/handle-a-server-outage.md

  - name: zipnet-committee
    rules:
      # No leader is an alarm only if every registered server is scraped. Two leaders always are.
      - alert: ZipnetNotOneLeader
        expr: |
          sum by (instance_name) (mosaik_groups_leader_is_local) > 1
          or (
            sum by (instance_name) (mosaik_groups_leader_is_local) == 0
            and on (instance_name)
            count by (instance_name) (mosaik_groups_leader_is_local) >= max by (instance_name) (zipnet_server_registry_size)
          )
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $value }} servers lead, exactly one should"
          action: Ask each server `zipnet members`. A majority has to be up and to reach each other.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      - alert: ZipnetRosterServerNotLive
        expr: zipnet_roster_servers - zipnet_roster_servers_live > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.instance }} does not reach {{ $value }} of the servers of the roster"
          action: "`zipnet members` shows which. Start it again with the same secrets and its state folder; rounds wait for it."
          runbook: docs/procedures/handle-a-server-outage.md

      # The lag exceeds the committee's progress in the last five minutes.
      - alert: ZipnetCommittedIndexDiverges
        expr: |
          zipnet:committed_index_lag
          > on (instance_name) group_left ()
          clamp_min(max by (instance_name) (delta(mosaik_groups_committed_index[5m])), 0)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.instance }} is {{ $value }} entries behind the others"
          action: >-
            Ask it `zipnet status`. If it does not catch up, stop it, set its state folder aside and start it with the same
            ZIPNET_SECRET: it joins as a new member. Never put an older copy of the folder back.
          runbook: docs/procedures/handle-a-server-outage.md

      # An upgrade goes one server at a time, each until it prints `round finalized`. An hour is a choice: raise it where servers
      # of several operators are upgraded on different days.
      - alert: ZipnetMixedVersions
        expr: count by (instance_name) (count by (instance_name, version) (zipnet_build_info{role!="client"})) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $value }} versions have been running for an hour"
          action: Finish the upgrade, or take it back. `zipnet compat OLD NEW` says whether a boundary lies between them.
          runbook: docs/procedures/upgrade-the-binary.md

  - name: zipnet-anonymity
    rules:
      - alert: ZipnetNoAnonymity
        expr: zipnet_min_participants < 2
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.instance }} takes part in rounds with a single participant"
          action: Set ZIPNET_MIN_PARTICIPANTS to at least 2 and restart one server after the other.
          runbook: docs/procedures/raise-the-participant-floor.md

      - alert: ZipnetTooFewClients
        expr: max by (instance_name) (zipnet_client_registry_size) < max by (instance_name) (zipnet_min_participants)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $value }} clients are registered, fewer than a round needs"
          action: The aggregator's `zipnet status` names the absent clients. Ask their members to start them. Do not lower the floor for it.
          runbook: docs/procedures/diagnose-stalled-rounds.md

  # The log line `refused peer=… reason=…` names the peer. Any host that reaches the port can trigger the alerts about
  # the secret and the build.
  - name: zipnet-refused
    rules:
      - alert: ZipnetWrongCommitteeSecret
        expr: zipnet:hello_rejected:increase10m{reason="group-proof"} > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: a server without the committee secret was refused at {{ $labels.instance }}"
          action: If the peer is yours, give it the secret of this instance. If not, somebody uses the same name, or is trying.
          runbook: docs/procedures/add-a-server.md

      - alert: ZipnetDuplicateIdentity
        expr: zipnet:hello_rejected:increase10m{reason="duplicate-identity"} > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: two nodes use one identity, seen at {{ $labels.instance }}"
          action: >-
            Only who knows ZIPNET_SECRET can cause this. Find the second process and stop it. If there is none of yours, the
            secret is stolen: retire the server and add it again with a fresh one.
          runbook: docs/procedures/add-a-server.md

      - alert: ZipnetTwoLogs
        expr: zipnet:hello_rejected:increase10m{reason="two-logs"} > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: two logs of one committee met at {{ $labels.instance }}"
          action: Two servers were started as the first. Decide which log goes on and restart the others with ZIPNET_BOOTSTRAP.
          runbook: docs/procedures/start-an-instance.md

      # Servers with an allow-list count this in every gossip cycle while it lasts.
      - record: zipnet:voter_unlisted
        expr: increase(zipnet_voter_unlisted_total[10m]) > 0

      # Those among them that the same server has listed within a day. Only its operator changes that list. Prometheus
      # remembers it, so the server may restart.
      - record: zipnet:voter_unlisted:once_listed
        expr: zipnet:voter_unlisted and on (instance_name, instance, peer_id) max_over_time(zipnet_server_listed[1d])

      # It is silent only if the server names its unlisted voters, and has listed each of them.
      - alert: ZipnetUnlistedVoter
        expr: |
          increase(zipnet_rejected_total{kind="voter",reason="not-listed"}[10m]) > 0
          unless on (instance_name, instance) (
            count by (instance_name, instance) (zipnet:voter_unlisted:once_listed)
            == count by (instance_name, instance) (zipnet:voter_unlisted)
          )
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: a server has a vote that ZIPNET_ALLOWED_SERVERS of {{ $labels.instance }} does not name"
          action: >-
            The warning of that server names it. If you know it, agree on the lists. If not, somebody has the committee secret:
            retire that server and rotate the secret.
          runbook: docs/procedures/rotate-the-committee-secret.md

      # The count lasts for ten minutes after the vote has ended, so the procedure has twenty.
      - alert: ZipnetRemovedServerVotes
        expr: zipnet:voter_unlisted:once_listed unless on (instance_name, instance, peer_id) zipnet_server_listed
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: {{ $labels.peer_id }} still has a vote, although {{ $labels.instance }} no longer lists it"
          action: Retire that server, or list it again. A day after its removal, ZipnetUnlistedVoter fires.
          runbook: docs/procedures/retire-a-dead-server.md

      - alert: ZipnetAggregatorNotNamed
        expr: zipnet_round_stall_cause{cause="aggregator-not-named"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: the log has another aggregator than the operator of {{ $labels.instance }} has named"
          action: >-
            That server signs no round. If you have agreed to the change, run zipnet approve on it. If not, the committee secret
            may be stolen: rotate it.
          runbook: docs/procedures/replace-the-aggregator.md

      - alert: ZipnetStateDiverged
        expr: zipnet_round_stall_cause{cause="diverged"} == 1
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance_name }}: the state of {{ $labels.instance }} has diverged from the leader's"
          action: >-
            A server is dishonest or has a defect. Stop that server, and keep a copy of its state folder and audit log as evidence.
            Do not wipe it before the operators have found the cause.
          runbook: docs/procedures/diagnose-stalled-rounds.md

      - alert: ZipnetIncompatibleBuild
        expr: zipnet:hello_rejected:increase10m{reason=~"machine-signature|parameters|wire-version"} > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: a node of another build ({{ $labels.reason }}) was refused at {{ $labels.instance }}"
          action: A compatibility boundary was crossed. Such an upgrade replaces the instance; it cannot be rolled.
          runbook: docs/procedures/replace-an-instance.md

      # Nodes report this two weeks in advance.
      - alert: ZipnetEvidenceEnding
        expr: max by (instance_name, reason) (zipnet_evidence_ending) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance_name }}: the evidence of {{ $value }} nodes will be refused ({{ $labels.reason }})"
          action: Ask any node with a release manifest `zipnet status`. It names the nodes, the day, and what helps.
          runbook: docs/operating/attestation.md

  # An archive has none of the metrics above.
  - name: zipnet-archives
    rules:
      - alert: ZipnetArchiveStalled
        expr: increase(zipnet_archive_records_total[2m]) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The archive at {{ $labels.instance }} stores no records"
          action: Run `zipnet status --endpoint` with its address, and read its log. If rounds go on, check its descriptor.
          runbook: docs/operating/archive.md

      # A gap is often found at the start, before the first scrape.
      - alert: ZipnetArchiveGap
        expr: zipnet_archive_gaps_total > 0
        labels:
          severity: warning
        annotations:
          summary: "The archive at {{ $labels.instance }} lacks records"
          action: List them with `zipnet archive --verify`, and fill the gap from another archive. A restart ends this alert.
          runbook: docs/operating/archive.md

  - name: zipnet-targets
    rules:
      - alert: ZipnetTargetDown
        expr: up{job="zipnet"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: >-
            Look at the exit code of the node (`systemctl status`): 65, 70, 77 and 78 do not go away by a restart, see
            docs/reference/commands.md. While a server of the roster is away, rounds pause.
          runbook: docs/procedures/handle-a-server-outage.md

      # No other rule can fire for such a target.
      - alert: ZipnetTargetWithoutMetrics
        expr: up{job="zipnet"} == 1 unless on (instance) {__name__=~"(zipnet|mosaik)_.+"}
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} answers, but has no zipnet metrics"
          action: Compare the target with the node's ZIPNET_METRICS. Port 9100 is also the default of the node exporter.
          runbook: docs/operating/monitoring.md

      - alert: ZipnetNothingWatched
        expr: absent(up{job="zipnet"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No zipnet node is watched
          action: Compare the job `zipnet` in the configuration of Prometheus.
          runbook: docs/operating/monitoring.md
