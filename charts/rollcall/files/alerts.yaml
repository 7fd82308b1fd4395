# Prometheus alerting rules for Rollcall. They expect the job "rollcall" for nodes, "rollcall-lbsync" for lbsync, and
# "rollcall-agent" for `registry register` and `registry hooks`; the chart replaces these with the release's names.
# RollcallMembersMissing assumes three nodes: change the number if you use this file without the chart.
# The runbook is docs/alerts.md.
#
# The first group has the verdict of `registry status`, and needs only the nodes. Five later alerts can show the same outage. Each of those
# has two rules, so that it is critical only if the first group does not cover it, and otherwise a warning.
groups:
  - name: rollcall-status
    rules:
      - alert: RollcallOutage
        # A route fails with its service, so it gets no second alert.
        expr: >-
          max by (namespace, job, service) (rollcall_problems{job="rollcall",severity="outage",kind!="route"}) > 0
          or on (namespace, job) max by (namespace, job) (rollcall_problems{job="rollcall",severity="outage"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Visitors get errors{{ with $labels.service }} from {{ . }}{{ end }}"
          description: "A service or route has no working host, most of its requests fail, its HTTPS certificate has expired or is missing, or no load balancer runs. Run registry status."
          runbook_url: docs/alerts.md#rollcalloutage
      - alert: RollcallBalancerDown
        # All nodes must agree, because one that is cut off hears no load balancer.
        expr: >-
          min by (namespace, job) (rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0
          unless on () rollcall_problems{job="rollcall",severity="outage",kind="balancer"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A load balancer has stopped reporting"
          description: "It is down and its visitors fail, or it runs and no longer follows changes. Run registry status."
          runbook_url: docs/alerts.md#rollcallbalancerdown
      - alert: RollcallHostsLost
        expr: >-
          max by (namespace, job, service) (rollcall_problems{job="rollcall",kind="lost_hosts"}) > 0
          unless on (service) rollcall_problems{job="rollcall",severity="outage"} > 0
          unless on () min(rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Most hosts of {{ or $labels.service `a service` }} are lost"
          description: "They stopped their heartbeats without notice, and the remaining hosts get all requests. Run registry status."
          runbook_url: docs/alerts.md#rollcallhostslost
      - alert: RollcallProblem
        expr: >-
          max by (namespace, job, kind, service)
          (rollcall_problems{job="rollcall",severity!="outage",kind!~"silent_balancer|lost_hosts|token"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The status lists a {{ $labels.kind }} problem{{ with $labels.service }} in {{ . }}{{ end }}"
          description: "It has lasted for 15 minutes. Run registry status, which says what to do."
          runbook_url: docs/alerts.md#rollcallproblem
  - name: rollcall
    rules:
      - alert: RollcallNodeDown
        expr: up{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is down"
          description: "Prometheus cannot scrape the node: it is down or unreachable. The other nodes keep serving. Its leases last one more TTL."
          runbook_url: docs/alerts.md#rollcallnodedown
      - alert: RollcallDown
        expr: sum(up{job="rollcall"}) == 0 or absent(up{job="rollcall"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "All registry nodes are down"
          description: "Load balancers keep their current hosts and get no updates. Hosts register again with their next heartbeat once a node is back."
          runbook_url: docs/alerts.md#rollcalldown
      - alert: RollcallNodeNotReady
        expr: >-
          rollcall_ready{job="rollcall"} == 0
          or on (namespace, job, instance) increase(rollcall_http_requests_total{job="rollcall",route="/readyz",code="503"}[1m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is not ready"
          description: "A readiness check has failed for 2 minutes. /readyz?verbose shows which one."
          runbook_url: docs/alerts.md#rollcallnodenotready
      - alert: RollcallDiskFailing
        expr: rollcall_disk_healthy{job="rollcall"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} cannot write to its data directory"
          description: "The disk is full or failing, or the directory was deleted. Writes without a TTL, such as drains, are rejected. Heartbeats continue."
          runbook_url: docs/alerts.md#rollcalldiskfailing
      - alert: RollcallMembersMissing
        expr: sum by (namespace, job, instance) (rollcall_gossip_members{job="rollcall",status=~"alive|suspect"}) < 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} sees only {{ $value }} nodes"
          description: "A node is down, or there is a network partition. Firewalls must allow TCP and UDP on the gossip port between all nodes."
          runbook_url: docs/alerts.md#rollcallmembersmissing
      - alert: RollcallNodesDiffer
        expr: min_over_time((max by (namespace, job) (rollcall_entries{job="rollcall"}) - min by (namespace, job) (rollcall_entries{job="rollcall"}))[5m:30s]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Nodes have been out of sync for 5 minutes"
          description: "They differ by at least {{ $value }} entries. Replication is stalled, or there is a network partition."
          runbook_url: docs/alerts.md#rollcallnodesdiffer
      - alert: RollcallReplicationSilent
        expr: time() - rollcall_gossip_last_contact_timestamp_seconds{job="rollcall"} > 60 and rollcall_gossip_last_contact_timestamp_seconds{job="rollcall"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has had no contact with other nodes for {{ $value | humanizeDuration }}"
          description: "Healthy nodes exchange messages every few seconds. Check the other nodes and the gossip port."
          runbook_url: docs/alerts.md#rollcallreplicationsilent
      - alert: RollcallReplicationLags
        expr: >-
          rollcall_gossip_peer_round_trip_seconds{job="rollcall"} > 2
          or rollcall_gossip_peer_exchange_age_seconds{job="rollcall"} > 300
          or rollcall_gossip_peer_stalled_seconds{job="rollcall"} > 15
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Replication from {{ $labels.peer }} to {{ $labels.instance }} lags by {{ $value | humanizeDuration }}"
          description: "The peer answers pings, but replication is slow or stalled: TCP is blocked, large packets are dropped (MTU), or a node is overloaded."
          runbook_url: docs/alerts.md#rollcallreplicationlags
      - alert: RollcallForwardedHeartbeatsPending
        expr: min_over_time(rollcall_renewals_pending{job="rollcall"}[2m]) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has unacknowledged forwarded heartbeats"
          description: "{{ $value }} heartbeats are not acknowledged by the nodes that own the leases. Those nodes are slow or unreachable."
          runbook_url: docs/alerts.md#rollcallforwardedheartbeatspending
      - alert: RollcallReplicationFaults
        expr: >-
          increase(rollcall_replication_records_refused_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_gossip_malformed_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_gossip_apply_errors_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_replication_mismatches_total{job="rollcall"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} rejects replication data from another node"
          description: "Possible causes: clock skew of more than a day, incompatible versions, or a bug. The log names the records."
          runbook_url: docs/alerts.md#rollcallreplicationfaults
      - alert: RollcallStrangers
        expr: increase(rollcall_gossip_rejected_total{job="rollcall"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} receives gossip with a wrong key or cluster name"
          description: "A node was missed in a key rotation, --join points to another cluster, or an unknown sender reaches the gossip port."
          runbook_url: docs/alerts.md#rollcallstrangers
      - alert: RollcallGossipKeysUnusable
        expr: rollcall_gossip_keys_last_reload_success{job="rollcall"} == 0 or increase(rollcall_gossip_key_failures_total{job="rollcall"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} failed to load its gossip key file"
          description: "The previous keys are still in use. A restart would fail."
          runbook_url: docs/alerts.md#rollcallgossipkeysunusable
      - alert: RollcallClockAhead
        expr: rollcall_clock_ahead_seconds{job="rollcall"} > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Clock skew: another node is {{ $value | humanizeDuration }} ahead of {{ $labels.instance }}"
          description: "Writes on the node whose clock is ahead override newer writes. Synchronize the clocks with NTP."
          runbook_url: docs/alerts.md#rollcallclockahead
      # Orderly departures also end in leases that expire. Most follow a conditional write each, so those are subtracted. The marks of
      # machines expire much later, when no heartbeats stop. The last part is for a node that has restarted without its data.
      - alert: RollcallEntriesDropped
        expr: >-
          rollcall_entries{job="rollcall"} < 0.7 * max_over_time(rollcall_entries{job="rollcall"}[10m])
          and max_over_time(rollcall_entries{job="rollcall"}[10m]) >= 10
          and on (namespace, job) (
          (sum by (namespace, job) (increase(rollcall_expirations_total{job="rollcall"}[10m]))
          - sum by (namespace, job) (increase(rollcall_operations_total{job="rollcall",action=~"create|compareAnd.*",result="success"}[15m]))
          > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{job="rollcall"}[10m]))
          unless sum by (namespace, job) (rate(rollcall_renewals_total{job="rollcall"}[2m]))
          > 0.9 * max_over_time(sum by (namespace, job) (rate(rollcall_renewals_total{job="rollcall"}[2m]))[13m:30s]))
          or (max by (namespace, job) (changes(process_start_time_seconds{job="rollcall"}[10m])) > 0
          unless sum by (namespace, job) (increase(rollcall_operations_total{job="rollcall",action=~"delete|compareAnd.*",result="success"}[15m])) > 0))
          unless on () (max_over_time(rollcall_problems{job="rollcall",severity="outage",kind!="certificate"}[10m]) > 0
          or max_over_time(rollcall_problems{job="rollcall",kind="lost_hosts"}[10m]) > 0)
        for: 30s
        labels: {severity: critical}
        annotations: &EntriesDropped
          summary: "Node {{ $labels.instance }} lost more than 30% of its entries in 10 minutes"
          description: "{{ $value }} entries are left. Hosts are down or cannot reach the registry, or it has restarted without its data. lbsync keeps the hosts that still respond."
          runbook_url: docs/alerts.md#rollcallentriesdropped
      - alert: RollcallEntriesDropped
        expr: >-
          rollcall_entries{job="rollcall"} < 0.7 * max_over_time(rollcall_entries{job="rollcall"}[10m])
          and max_over_time(rollcall_entries{job="rollcall"}[10m]) >= 10
          and on (namespace, job) (
          (sum by (namespace, job) (increase(rollcall_expirations_total{job="rollcall"}[10m]))
          - sum by (namespace, job) (increase(rollcall_operations_total{job="rollcall",action=~"create|compareAnd.*",result="success"}[15m]))
          > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{job="rollcall"}[10m]))
          unless sum by (namespace, job) (rate(rollcall_renewals_total{job="rollcall"}[2m]))
          > 0.9 * max_over_time(sum by (namespace, job) (rate(rollcall_renewals_total{job="rollcall"}[2m]))[13m:30s]))
          or (max by (namespace, job) (changes(process_start_time_seconds{job="rollcall"}[10m])) > 0
          unless sum by (namespace, job) (increase(rollcall_operations_total{job="rollcall",action=~"delete|compareAnd.*",result="success"}[15m])) > 0))
          and on () (max_over_time(rollcall_problems{job="rollcall",severity="outage",kind!="certificate"}[10m]) > 0
          or max_over_time(rollcall_problems{job="rollcall",kind="lost_hosts"}[10m]) > 0)
        for: 30s
        labels: {severity: warning}
        annotations: *EntriesDropped
      - alert: RollcallBalancerSilent
        expr: max by (namespace, job) (rollcall_silent_balancers{job="rollcall"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} load balancers are not reporting"
          description: "They may be sending requests to any host, so drains and deploys exit with code 7. Run registry balancers to list them."
          runbook_url: docs/alerts.md#rollcallbalancersilent
      - alert: RollcallLeasesOrphaned
        expr: min_over_time(rollcall_leases_orphaned{job="rollcall"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value }} orphaned leases"
          description: "The node that owned them has been gone for longer than a typical TTL, and their hosts send heartbeats to no other node."
          runbook_url: docs/alerts.md#rollcallleasesorphaned
      - alert: RollcallHeartbeatsRefused
        expr: >-
          sum by (namespace, job, instance) (rate(rollcall_http_requests_total{job="rollcall",route="/v2/keys/*",method=~"PUT|POST",code=~"400|403|413|5.."}[5m]))
          > 0.05 * sum by (namespace, job, instance) (rate(rollcall_http_requests_total{job="rollcall",route="/v2/keys/*",method=~"PUT|POST"}[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} rejects more than 5% of writes"
          description: "Heartbeats are writes, so the affected hosts will expire. Status 500 means that the node is not ready; 400 and 413 are invalid requests."
          runbook_url: docs/alerts.md#rollcallheartbeatsrefused
      - alert: RollcallCredentialsRefused
        expr: increase(rollcall_access_refused_requests_total{job="rollcall"}[3m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps rejecting a client's credentials"
          description: "The token or certificate of a host, lbsync or script is unknown, has expired, or matches no access rule. The node's log has the client's address."
          runbook_url: docs/alerts.md#rollcallcredentialsrefused
      - alert: RollcallLimitReached
        expr: >-
          increase(rollcall_limit_refusals_total{job="rollcall"}[3m]) > 0
          or increase(rollcall_http_connections_evicted_total{job="rollcall"}[3m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps reaching a limit: {{ or $labels.limit \"connections\" }}"
          description: "The node rejects requests, or closes idle connections to accept new ones."
          runbook_url: docs/alerts.md#rollcalllimitreached
      - alert: RollcallAuditLinesLost
        expr: increase(rollcall_audit_lost_lines_total{job="rollcall"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is dropping audit log lines"
          description: "The audit log's disk is full or slow. Changes are still applied."
          runbook_url: docs/alerts.md#rollcallauditlineslost
      - alert: RollcallQueueUnreachable
        expr: rollcall_faults{job="rollcall",kind="source"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot read its SQS queue"
          description: "Unless another process reads the queue, instances terminate without a drain when their lifecycle hooks time out."
          runbook_url: docs/alerts.md#rollcallqueueunreachable
      - alert: RollcallWatchersLost
        expr: increase(rollcall_watches_lost_total{job="rollcall"}[10m]) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps dropping slow watches"
          description: "Clients read their watches too slowly and have to list again."
          runbook_url: docs/alerts.md#rollcallwatcherslost
      - alert: RollcallNodeSlow
        expr: increase(rollcall_process_pauses_total{job="rollcall"}[10m]) > 2 or (min_over_time(rollcall_gossip_health_score{job="rollcall"}[5m]) > 0 and on (namespace, job, instance) rollcall_gossip_members{job="rollcall",status="alive"} > 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is responding slowly"
          description: "The node gets no CPU time for seconds, or there is packet loss. Its peers may declare it dead."
          runbook_url: docs/alerts.md#rollcallnodeslow
      - alert: RollcallRemovalsPileUp
        expr: rollcall_replication_removals{job="rollcall"} > 500000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} holds {{ $value }} tombstones"
          description: "Clients keep creating keys with new names. Each removed key uses memory for 24 hours."
          runbook_url: docs/alerts.md#rollcallremovalspileup
      - alert: RollcallMemoryNearLimit
        expr: process_resident_memory_bytes{job="rollcall"} > 0.9 * go_gc_gomemlimit_bytes{job="rollcall"} and go_gc_gomemlimit_bytes{job="rollcall"} < 1e15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanize1024 }}B, over 90% of its memory limit"
          description: "It may run out of memory. Every node holds all data, so the other nodes are near their limits too."
          runbook_url: docs/alerts.md#rollcallmemorynearlimit
      - alert: RollcallFilesNearLimit
        expr: process_open_fds{job="rollcall"} > 0.8 * process_max_fds{job="rollcall"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value }} open files, over 80% of its limit"
          description: "At the file descriptor limit, the node cannot accept new connections."
          runbook_url: docs/alerts.md#rollcallfilesnearlimit
      - alert: RollcallGoroutinesLeak
        expr: go_goroutines{job="rollcall"} > 1000 + 5 * process_open_fds{job="rollcall"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} may have a goroutine leak: {{ $value }} goroutines"
          description: "This is a bug, and memory use will grow. A restart helps temporarily."
          runbook_url: docs/alerts.md#rollcallgoroutinesleak
      - alert: RollcallPacketsLost
        expr: increase(rollcall_memberlist_probe_fallbacks_total{job="rollcall"}[10m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} reaches a peer only over TCP"
          description: "UDP is blocked between the two nodes. Failure detection is slower, and healthy nodes may be suspected."
          runbook_url: docs/alerts.md#rollcallpacketslost
      - alert: RollcallCertificateExpires
        expr: >-
          (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall"} - time()) < 14 * 86400
          and (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall"} - time())
          < 0.2 * (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall"} - rollcall_tls_certificate_start_timestamp_seconds{job="rollcall"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Less than 14 days and less than 20% of its lifetime are left. Renewal is overdue."
          runbook_url: docs/alerts.md#rollcallcertificateexpires
      - alert: RollcallCertificateExpired
        expr: rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall"} - time() <= 0
        labels: {severity: critical}
        annotations:
          summary: "The certificate of node {{ $labels.instance }} has expired"
          description: "Clients reject the certificate, so the node receives no heartbeats. Replication continues."
          runbook_url: docs/alerts.md#rollcallcertificateexpired
      - alert: RollcallTLSFilesUnusable
        expr: rollcall_tls_last_reload_success{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} failed to load its TLS files"
          description: "The previous certificates stay in use until they expire. A restart would fail."
          runbook_url: docs/alerts.md#rollcalltlsfilesunusable
      - alert: RollcallTokenExpires
        expr: max by (namespace, job) (rollcall_tokens_expiring{job="rollcall"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tokens expire soon and have no successor"
          description: "New machines cannot join with an expired join token, and clients with an expired API token are rejected. Run registry status to list them."
          runbook_url: docs/alerts.md#rollcalltokenexpires
      - alert: RollcallIssuerKeysExpire
        expr: rollcall_access_issuer_keys_expiry_timestamp_seconds{job="rollcall"} - time() < 6 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has failed to fetch the keys of issuer {{ $labels.issuer }} for a day"
          description: "Cached public keys are valid for a week after the last fetch. After that, the node rejects all tokens from this issuer."
          runbook_url: docs/alerts.md#rollcallissuerkeysexpire
      - alert: RollcallRulesUnusable
        expr: rollcall_access_last_reload_success{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} failed to load its access rules"
          description: "The previous rules are still in use. A restart would fail."
          runbook_url: docs/alerts.md#rollcallrulesunusable
  - name: rollcall-agent
    rules:
      - alert: RollcallAgentCannotRegister
        expr: rollcall_faults{job="rollcall-agent",kind="register"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} cannot write to the registry"
          description: "Its credentials are rejected, no node responds, or another host has the same key. Its entries will expire. The agent's /status shows the cause."
          runbook_url: docs/alerts.md#rollcallagentcannotregister
      - alert: RollcallAgentSourceUnreachable
        expr: rollcall_faults{job="rollcall-agent",kind="source"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} cannot discover hosts"
          description: "Docker, Kubernetes, AWS or the discovery command is failing. Existing entries stay, and new hosts get no traffic. The agent's /status shows the cause."
          runbook_url: docs/alerts.md#rollcallagentsourceunreachable
      - alert: RollcallAgentMisconfigured
        expr: rollcall_faults{job="rollcall-agent",kind=~"config|check"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} has an invalid file, label or health check"
          description: "The affected service keeps its previous state or is not registered. The agent's /status shows the cause."
          runbook_url: docs/alerts.md#rollcallagentmisconfigured
  - name: rollcall-lbsync
    rules:
      - alert: RollcallLbsyncDown
        expr: >-
          (up{job="rollcall-lbsync",discovered=""} == 0
          or absent(up{job="rollcall-lbsync"}) unless on () max_over_time(rollcall_balancers{job="rollcall"}[1d]) > 0)
          unless on () (rollcall_problems{job="rollcall",severity="outage",kind="balancer"} > 0
          or min(rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0)
        for: 2m
        labels: {severity: critical}
        annotations: &LbsyncDown
          summary: "lbsync {{ $labels.instance }} is down"
          description: "Prometheus cannot scrape it. If it is not running, its load balancers keep their current hosts and get no updates."
          runbook_url: docs/alerts.md#rollcalllbsyncdown
      - alert: RollcallLbsyncDown
        expr: >-
          up{job="rollcall-lbsync"} == 0
          and on () (rollcall_problems{job="rollcall",severity="outage",kind="balancer"} > 0
          or min(rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0)
        for: 2m
        labels: {severity: warning}
        annotations: *LbsyncDown
      - alert: RollcallLbsyncOutOfDate
        expr: >-
          rollcall_lbsync_target_in_sync{job="rollcall-lbsync"} == 0
          unless on () (rollcall_problems{job="rollcall",severity="outage",kind="balancer"} > 0
          or min(rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0)
        for: 2m
        labels: {severity: critical}
        annotations: &LbsyncOutOfDate
          summary: "{{ $labels.kind }} at {{ $labels.instance }} is out of sync with the registry"
          description: "lbsync has failed to update {{ $labels.config }} for 2 minutes. The load balancer runs the last good configuration."
          runbook_url: docs/alerts.md#rollcalllbsyncoutofdate
      - alert: RollcallLbsyncOutOfDate
        expr: >-
          rollcall_lbsync_target_in_sync{job="rollcall-lbsync"} == 0
          and on () (rollcall_problems{job="rollcall",severity="outage",kind="balancer"} > 0
          or min(rollcall_problems{job="rollcall",severity="unknown",kind="silent_balancer"}) > 0)
        for: 2m
        labels: {severity: warning}
        annotations: *LbsyncOutOfDate
      - alert: RollcallLbsyncNoRegistry
        expr: rollcall_lbsync_registry_up{job="rollcall-lbsync"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot reach any registry node"
          description: "Pools stay unchanged until it reconnects."
          runbook_url: docs/alerts.md#rollcalllbsyncnoregistry
      - alert: RollcallLbsyncReportsFail
        expr: rollcall_lbsync_reports_failing{job="rollcall-lbsync"} == 1 unless on (namespace, job, instance) rollcall_lbsync_registry_up{job="rollcall-lbsync"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot publish its reports"
          description: "Drains and deploys get no confirmation from its load balancers. Run registry lbsync status for the cause."
          runbook_url: docs/alerts.md#rollcalllbsyncreportsfail
      - alert: RollcallLbsyncNoSecondSite
        expr: rollcall_lbsync_remote_up{job="rollcall-lbsync"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot read the second site of {{ $labels.service }}"
          description: "Its list of that site's hosts is stale."
          runbook_url: docs/alerts.md#rollcalllbsyncnosecondsite
      - alert: RollcallLbsyncHoldsPool
        expr: rollcall_lbsync_pool_preserving{job="rollcall-lbsync"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} sends requests to unhealthy or unregistered hosts of {{ $labels.service }}"
          description: "The service fails open because its health checks fail, or too many heartbeats are missing. Run registry lbsync status for the cause."
          runbook_url: docs/alerts.md#rollcalllbsyncholdspool
      - alert: RollcallLbsyncPoolEmpty
        expr: >-
          (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync",state="up"}) == 0
          or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{job="rollcall-lbsync"}) == 0)
          and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync"}) > 0
          unless on () (rollcall_problems{job="rollcall",severity="outage",kind!="certificate"} > 0
          or max(rollcall_balancers{job="rollcall",state="reporting"}) == sum(up{job="rollcall-lbsync"}))
        for: 2m
        labels: {severity: critical}
        annotations: &LbsyncPoolEmpty
          summary: "Service {{ $labels.service }} has no healthy host at {{ $labels.instance }}"
          description: "All of its hosts are drained, down, or fail the load balancer's health check. Requests fail with 502 or 503."
          runbook_url: docs/alerts.md#rollcalllbsyncpoolempty
      - alert: RollcallLbsyncPoolEmpty
        expr: >-
          (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync",state="up"}) == 0
          or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{job="rollcall-lbsync"}) == 0)
          and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync"}) > 0
          and on () (rollcall_problems{job="rollcall",severity="outage",kind!="certificate"} > 0
          or max(rollcall_balancers{job="rollcall",state="reporting"}) == sum(up{job="rollcall-lbsync"}))
        for: 2m
        labels: {severity: warning}
        annotations: *LbsyncPoolEmpty
      - alert: RollcallLbsyncRequestsFail
        expr: >-
          rollcall_lbsync_target_outage{job="rollcall-lbsync"} == 1
          unless on () (rollcall_problems{job="rollcall",severity="outage",kind!="certificate"} > 0
          or max(rollcall_balancers{job="rollcall",state="reporting"}) == sum(up{job="rollcall-lbsync"}))
          unless on (instance, service) ALERTS{job="rollcall-lbsync",alertname="RollcallLbsyncPoolEmpty"}
        for: 2m
        labels: {severity: critical}
        annotations: &LbsyncRequestsFail
          summary: "Most requests for {{ $labels.service }} fail or hang at {{ $labels.instance }}"
          description: "HAProxy counts 5xx responses, timeouts or unanswered requests, or no frontend routes to the backend. The status page shows the cause."
          runbook_url: docs/alerts.md#rollcalllbsyncrequestsfail
      - alert: RollcallLbsyncRequestsFail
        expr: >-
          rollcall_lbsync_target_outage{job="rollcall-lbsync"} == 1
          and on () (rollcall_problems{job="rollcall",severity="outage",kind!="certificate"} > 0
          or max(rollcall_balancers{job="rollcall",state="reporting"}) == sum(up{job="rollcall-lbsync"}))
          or rollcall_lbsync_target_outage{job="rollcall-lbsync"} == 1
          and on (instance, service) ALERTS{job="rollcall-lbsync",alertname="RollcallLbsyncPoolEmpty"}
        for: 2m
        labels: {severity: warning}
        annotations: *LbsyncRequestsFail
      - alert: RollcallLbsyncHostsFail
        expr: max by (namespace, job, service) (rollcall_lbsync_target_failing_hosts{job="rollcall-lbsync"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} hosts of {{ $labels.service }} are in service and fail or delay their requests"
          description: "Retries and a lowered weight may hide this from most visitors. Run registry status to see the hosts."
          runbook_url: docs/alerts.md#rollcalllbsynchostsfail
      - alert: RollcallLbsyncEntriesRejected
        expr: sum by (namespace, job, instance, service, reason) (rollcall_lbsync_rejected_entries{job="rollcall-lbsync"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} entries of {{ $labels.service }} are rejected: {{ $labels.reason }}"
          description: "These hosts get no traffic. Run registry lbsync status to list them."
          runbook_url: docs/alerts.md#rollcalllbsyncentriesrejected
      - alert: RollcallLbsyncRoutesNotApplied
        expr: rollcall_lbsync_target_routes_applied{job="rollcall-lbsync"} == 0 or rollcall_lbsync_target_route_problems{job="rollcall-lbsync"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} at {{ $labels.instance }} does not run all routes as the registry has them"
          description: "Their requests get 503, or follow a previous route or none. Run registry lbsync status to see the cause."
          runbook_url: docs/alerts.md#rollcalllbsyncroutesnotapplied
      - alert: RollcallLbsyncReloadsFail
        expr: increase(rollcall_lbsync_target_reloads_total{job="rollcall-lbsync",result="failure"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} at {{ $labels.instance }} fails to reload"
          description: "lbsync rolled back to the last good configuration each time. Its log has the load balancer's error."
          runbook_url: docs/alerts.md#rollcalllbsyncreloadsfail
      - alert: RollcallLbsyncConfigRefused
        expr: rollcall_lbsync_config_last_reload_success{job="rollcall-lbsync"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} failed to load lbsync.yaml"
          description: "The previous configuration is still in use. The log has the line and column of each error."
          runbook_url: docs/alerts.md#rollcalllbsyncconfigrefused
      - alert: RollcallLbsyncCertificateExpires
        expr: >-
          (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall-lbsync"} - time()) < 14 * 86400
          and (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall-lbsync"} - time())
          < 0.2 * (rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall-lbsync"} - rollcall_tls_certificate_start_timestamp_seconds{job="rollcall-lbsync"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of lbsync {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "This is the certificate in listen_tls. After it expires, feeds and possibly scrapes fail. The load balancers keep running."
          runbook_url: docs/alerts.md#rollcalllbsynccertificateexpires
      - alert: RollcallLbsyncHTTPSCertificateExpires
        expr: >-
          (rollcall_https_certificate_expiry_timestamp_seconds{job="rollcall-lbsync"} - time())
          < 0.25 * (rollcall_https_certificate_expiry_timestamp_seconds{job="rollcall-lbsync"} - rollcall_https_certificate_start_timestamp_seconds{job="rollcall-lbsync"})
          < 21 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate for {{ $labels.name }} at {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: "Its renewal is overdue, or this load balancer has not installed the new one. After it expires, browsers refuse the site."
          runbook_url: docs/alerts.md#rollcalllbsynchttpscertificateexpires
      - alert: RollcallLbsyncTLSFilesUnusable
        expr: rollcall_tls_last_reload_success{job="rollcall-lbsync"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} failed to load the files in listen_tls"
          description: "The previous certificates stay in use until they expire. After a restart, lbsync would fail or lack its port."
          runbook_url: docs/alerts.md#rollcalllbsynctlsfilesunusable
      - alert: RollcallLbsyncSlow
        expr: histogram_quantile(0.99, sum by (namespace, job, le) (rate(rollcall_lbsync_change_seconds_bucket{job="rollcall-lbsync"}[15m]))) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Changes take {{ $value | humanizeDuration }} to reach a load balancer"
          description: "Reloads are rate-limited or failing, or the machine is overloaded."
          runbook_url: docs/alerts.md#rollcalllbsyncslow
