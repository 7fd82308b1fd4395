# Alerts on Rollcall, a plain file of rules for Prometheus. The nodes are scraped as the job "rollcall", lbsync as the job
# "rollcall-lbsync", `registry register` and `registry hooks` as the job "rollcall-agent"; the chart puts the release's names
# there. RollcallMembersMissing is for three nodes: outside of the chart, change the number.
# docs/alerts.md says for each what to do.
groups:
  - name: rollcall
    rules:
      - alert: RollcallNodeDown
        expr: up{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot be scraped"
          description: "The node does not answer, or the network to it is cut. The others go on; its leases have one more TTL."
          runbook_url: docs/alerts.md#rollcallnodedown
      - alert: RollcallDown
        expr: sum(up{job="rollcall"}) == 0 or absent(up{job="rollcall"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No registry node answers"
          description: "Balancers keep what they have, and nothing new comes in. Hosts come back with their heartbeats."
          runbook_url: docs/alerts.md#rollcalldown
      - alert: RollcallNodeNotReady
        expr: >-
          rollcall_ready{job="rollcall"} == 0
          or on (namespace, job, instance) increase(rollcall_http_requests_total{job="rollcall",route="/readyz",code="503"}[1m]) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is not ready"
          description: "A readiness check has failed for two minutes; /readyz?verbose says what is missing."
          runbook_url: docs/alerts.md#rollcallnodenotready
      - alert: RollcallDiskFailing
        expr: rollcall_disk_healthy{job="rollcall"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} cannot write to its data directory"
          description: "The disk is full or fails, or the directory was deleted. Writes without a TTL, such as drains, are refused; heartbeats continue."
          runbook_url: docs/alerts.md#rollcalldiskfailing
      - alert: RollcallMembersMissing
        expr: sum by (namespace, job, instance) (rollcall_gossip_members{job="rollcall",status=~"alive|suspect"}) < 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} sees only {{ $value }} nodes"
          description: "A node is down or the network between nodes is cut. TCP and UDP must pass between all of them."
          runbook_url: docs/alerts.md#rollcallmembersmissing
      - alert: RollcallNodesDiffer
        expr: min_over_time((max by (namespace, job) (rollcall_entries{job="rollcall"}) - min by (namespace, job) (rollcall_entries{job="rollcall"}))[5m:30s]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The nodes have not held the same for five minutes"
          description: "They differ by {{ $value }} entries at least. Replication is stalled, or the cluster is split."
          runbook_url: docs/alerts.md#rollcallnodesdiffer
      - alert: RollcallReplicationSilent
        expr: time() - rollcall_gossip_last_contact_timestamp_seconds{job="rollcall"} > 60 and rollcall_gossip_last_contact_timestamp_seconds{job="rollcall"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has not heard of another one for {{ $value | humanizeDuration }}"
          description: "Nodes that are well hear of each other every few seconds."
          runbook_url: docs/alerts.md#rollcallreplicationsilent
      - alert: RollcallReplicationLags
        expr: >-
          rollcall_gossip_peer_round_trip_seconds{job="rollcall"} > 2
          or rollcall_gossip_peer_exchange_age_seconds{job="rollcall"} > 300
          or rollcall_gossip_peer_stalled_seconds{job="rollcall"} > 15
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} gets what {{ $labels.peer }} has only after {{ $value | humanizeDuration }}"
          description: "The other node counts as alive, yet what it is asked for comes late or not at all: TCP between the two is cut, large packets are lost, or one of them is overloaded."
          runbook_url: docs/alerts.md#rollcallreplicationlags
      - alert: RollcallForwardedHeartbeatsPending
        expr: min_over_time(rollcall_renewals_pending{job="rollcall"}[2m]) > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} waits for answers to heartbeats that it passed on"
          description: "{{ $value }} heartbeats are not answered by the nodes that keep the leases. They take part slowly or not at all."
          runbook_url: docs/alerts.md#rollcallforwardedheartbeatspending
      - alert: RollcallReplicationFaults
        expr: >-
          increase(rollcall_replication_records_refused_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_gossip_malformed_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_gossip_apply_errors_total{job="rollcall"}[10m]) > 0
          or increase(rollcall_replication_mismatches_total{job="rollcall"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} refuses what another node sends"
          description: "A clock that is wrong by more than a day, programs that do not fit together, or a bug. The log names the records."
          runbook_url: docs/alerts.md#rollcallreplicationfaults
      - alert: RollcallStrangers
        expr: increase(rollcall_gossip_rejected_total{job="rollcall"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Somebody with another key or cluster name talks to node {{ $labels.instance }}"
          description: "During a change of keys: a node was left out. Else a stranger, or another cluster's address in --join."
          runbook_url: docs/alerts.md#rollcallstrangers
      - alert: RollcallGossipKeysUnusable
        expr: rollcall_gossip_keys_last_reload_success{job="rollcall"} == 0 or increase(rollcall_gossip_key_failures_total{job="rollcall"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot use its gossip key file"
          description: "The old keys are still in use. The node would not start again with this file."
          runbook_url: docs/alerts.md#rollcallgossipkeysunusable
      - alert: RollcallClockAhead
        expr: rollcall_clock_ahead_seconds{job="rollcall"} > 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A node's clock is {{ $value | humanizeDuration }} ahead of that of {{ $labels.instance }}"
          description: "Writes of the node whose clock is ahead win against newer ones. Set the clocks."
          runbook_url: docs/alerts.md#rollcallclockahead
      - alert: RollcallEntriesDropped
        expr: >-
          rollcall_entries{job="rollcall"} < 0.7 * max_over_time(rollcall_entries{job="rollcall"}[10m])
          and max_over_time(rollcall_entries{job="rollcall"}[10m]) >= 10
          and on (namespace, job) sum by (namespace, job) (increase(rollcall_expirations_total{job="rollcall"}[10m]))
          > 0.3 * max by (namespace, job) (max_over_time(rollcall_entries{job="rollcall"}[10m]))
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} has lost more than three tenths of its entries within ten minutes"
          description: "{{ $value }} are left, and the leases of the others have run out: hosts do not reach the registry, or have died. lbsync holds hosts that are still alive."
          runbook_url: docs/alerts.md#rollcallentriesdropped
      - alert: RollcallBalancerSilent
        expr: max by (namespace, job) (rollcall_silent_balancers{job="rollcall"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} load balancers do not report"
          description: "They may send requests to any host, so drains and deploys exit with code 7. registry balancers names them."
          runbook_url: docs/alerts.md#rollcallbalancersilent
      - alert: RollcallLeasesOrphaned
        expr: min_over_time(rollcall_leases_orphaned{job="rollcall"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} leases on node {{ $labels.instance }} have no node that keeps them"
          description: "Their node is gone for longer than usual TTLs, and their hosts heartbeat nowhere else."
          runbook_url: docs/alerts.md#rollcallleasesorphaned
      - alert: RollcallHeartbeatsRefused
        expr: >-
          sum by (namespace, job, instance) (rate(rollcall_http_requests_total{job="rollcall",route="/v2/keys/*",method=~"PUT|POST",code=~"400|403|413|5.."}[5m]))
          > 0.05 * sum by (namespace, job, instance) (rate(rollcall_http_requests_total{job="rollcall",route="/v2/keys/*",method=~"PUT|POST"}[5m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} refuses more than a twentieth of all writes"
          description: "Heartbeats are writes: hosts whose every heartbeat is refused will expire. 500 is a node that is not ready, 400 and 413 are wrong requests."
          runbook_url: docs/alerts.md#rollcallheartbeatsrefused
      - alert: RollcallCredentialsRefused
        expr: increase(rollcall_access_refused_requests_total{job="rollcall"}[3m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps refusing a client's credentials"
          description: "A host, lbsync or script has a token or certificate that is unknown, has expired, or lacks a rule. The node's log names its address."
          runbook_url: docs/alerts.md#rollcallcredentialsrefused
      - alert: RollcallLimitReached
        expr: >-
          increase(rollcall_limit_refusals_total{job="rollcall"}[3m]) > 0
          or increase(rollcall_http_connections_evicted_total{job="rollcall"}[3m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} keeps reaching a limit: {{ or $labels.limit \"connections\" }}"
          description: "It refuses requests, or closes idle connections to make room for new ones."
          runbook_url: docs/alerts.md#rollcalllimitreached
      - alert: RollcallAuditLinesLost
        expr: increase(rollcall_audit_lost_lines_total{job="rollcall"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} loses lines of its audit log"
          description: "The disk of the audit log is full or slow. Changes are made all the same."
          runbook_url: docs/alerts.md#rollcallauditlineslost
      - alert: RollcallQueueUnreachable
        expr: rollcall_faults{job="rollcall",kind="source"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot read its SQS queue"
          description: "If no other process reads it, machines end without a drain when their lifecycle hooks time out."
          runbook_url: docs/alerts.md#rollcallqueueunreachable
      - alert: RollcallWatchersLost
        expr: increase(rollcall_watches_lost_total{job="rollcall"}[10m]) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Watches of node {{ $labels.instance }} lose their place again and again"
          description: "They are read too slowly and have to list anew."
          runbook_url: docs/alerts.md#rollcallwatcherslost
      - alert: RollcallNodeSlow
        expr: increase(rollcall_process_pauses_total{job="rollcall"}[10m]) > 2 or (min_over_time(rollcall_gossip_health_score{job="rollcall"}[5m]) > 0 and on (namespace, job, instance) rollcall_gossip_members{job="rollcall",status="alive"} > 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} is too slow for its peers"
          description: "It gets no processor for seconds at a time, or its packets get lost. Its peers take it for dead then."
          runbook_url: docs/alerts.md#rollcallnodeslow
      - alert: RollcallRemovalsPileUp
        expr: rollcall_replication_removals{job="rollcall"} > 500000
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} remembers {{ $value }} removals"
          description: "Keys are made under ever new names. Each removal is remembered for 24 hours and costs memory."
          runbook_url: docs/alerts.md#rollcallremovalspileup
      - alert: RollcallMemoryNearLimit
        expr: process_resident_memory_bytes{job="rollcall"} > 0.9 * go_gc_gomemlimit_bytes{job="rollcall"} and go_gc_gomemlimit_bytes{job="rollcall"} < 1e15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} uses {{ $value | humanize1024 }}B, nearly all memory that it may"
          description: "All nodes hold everything, so the others are near their limits, too."
          runbook_url: docs/alerts.md#rollcallmemorynearlimit
      - alert: RollcallFilesNearLimit
        expr: process_open_fds{job="rollcall"} > 0.8 * process_max_fds{job="rollcall"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has {{ $value }} files open, nearly all that it may"
          description: "At the limit it accepts no more connections."
          runbook_url: docs/alerts.md#rollcallfilesnearlimit
      - alert: RollcallGoroutinesLeak
        expr: go_goroutines{job="rollcall"} > 1000 + 5 * process_open_fds{job="rollcall"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} runs {{ $value }} goroutines, more than its connections explain"
          description: "A bug. Memory will follow; a restart helps for a while."
          runbook_url: docs/alerts.md#rollcallgoroutinesleak
      - alert: RollcallPacketsLost
        expr: increase(rollcall_memberlist_probe_fallbacks_total{job="rollcall"}[10m]) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} reaches another one by TCP alone"
          description: "UDP does not pass between the two. Nodes find out late that others are gone, and suspect some that are well."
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
          description: "Less than 14 days and less than a fifth of its life are left, so whatever should have renewed it has not."
          runbook_url: docs/alerts.md#rollcallcertificateexpires
      - alert: RollcallCertificateExpired
        expr: rollcall_tls_certificate_expiry_timestamp_seconds{job="rollcall"} - time() <= 0
        labels: {severity: critical}
        annotations:
          summary: "The certificate of node {{ $labels.instance }} has expired"
          description: "Clients refuse it: no heartbeat arrives there. The nodes still replicate."
          runbook_url: docs/alerts.md#rollcallcertificateexpired
      - alert: RollcallTLSFilesUnusable
        expr: rollcall_tls_last_reload_success{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot use its TLS files"
          description: "The former ones are still in use, until they expire. A restart would fail."
          runbook_url: docs/alerts.md#rollcalltlsfilesunusable
      - alert: RollcallIssuerKeysExpire
        expr: rollcall_access_issuer_keys_expiry_timestamp_seconds{job="rollcall"} - time() < 6 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} has not reached the issuer {{ $labels.issuer }} for a day"
          description: "Its public keys are good for a week after the last fetch. Then the node refuses all tokens of this issuer."
          runbook_url: docs/alerts.md#rollcallissuerkeysexpire
      - alert: RollcallRulesUnusable
        expr: rollcall_access_last_reload_success{job="rollcall"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.instance }} cannot use its rules file"
          description: "The former rules are still in use. A restart would fail."
          runbook_url: docs/alerts.md#rollcallrulesunusable
  - name: rollcall-agent
    rules:
      - alert: RollcallAgentCannotRegister
        expr: rollcall_faults{job="rollcall-agent",kind="register"} > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} cannot write to the registry"
          description: "Its credentials are refused, no node answers, or a key is taken. Its entries expire. Its /status names the cause."
          runbook_url: docs/alerts.md#rollcallagentcannotregister
      - alert: RollcallAgentSourceUnreachable
        expr: rollcall_faults{job="rollcall-agent",kind="source"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} cannot find out which hosts there are"
          description: "Docker, Kubernetes, AWS or its command fails. Entries stay as they are, and new hosts get no traffic. Its /status names the cause."
          runbook_url: docs/alerts.md#rollcallagentsourceunreachable
      - alert: RollcallAgentMisconfigured
        expr: rollcall_faults{job="rollcall-agent",kind=~"config|check"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.instance }} cannot use a file, a label or a health check"
          description: "The service concerned stays as it was, or is not registered. Its /status names the cause."
          runbook_url: docs/alerts.md#rollcallagentmisconfigured
  - name: rollcall-lbsync
    rules:
      - alert: RollcallLbsyncDown
        expr: up{job="rollcall-lbsync"} == 0 or absent(up{job="rollcall-lbsync"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot be scraped"
          description: "Its balancers go on with what they have and learn of no change."
          runbook_url: docs/alerts.md#rollcalllbsyncdown
      - alert: RollcallLbsyncOutOfDate
        expr: rollcall_lbsync_target_in_sync{job="rollcall-lbsync"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.kind }} at {{ $labels.instance }} does not run what the registry says"
          description: "lbsync could not bring {{ $labels.config }} up to date for two minutes. The balancer goes on with the last good one."
          runbook_url: docs/alerts.md#rollcalllbsyncoutofdate
      - alert: RollcallLbsyncNoRegistry
        expr: rollcall_lbsync_registry_up{job="rollcall-lbsync"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} reaches no registry node"
          description: "The pools stay as they are until it does."
          runbook_url: docs/alerts.md#rollcalllbsyncnoregistry
      - alert: RollcallLbsyncReportsFail
        expr: rollcall_lbsync_reports_failing{job="rollcall-lbsync"} == 1 unless on (namespace, job, instance) rollcall_lbsync_registry_up{job="rollcall-lbsync"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot publish its reports"
          description: "Drains and deploys cannot confirm what its load balancers do. registry lbsync status names the cause."
          runbook_url: docs/alerts.md#rollcalllbsyncreportsfail
      - alert: RollcallLbsyncNoSecondSite
        expr: rollcall_lbsync_remote_up{job="rollcall-lbsync"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot read the second site of {{ $labels.service }}"
          description: "Its list of that site's hosts is out of date."
          runbook_url: docs/alerts.md#rollcalllbsyncnosecondsite
      - alert: RollcallLbsyncHoldsPool
        expr: rollcall_lbsync_pool_preserving{job="rollcall-lbsync"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} sends requests to hosts of {{ $labels.service }} that are down, fail checks or are not registered"
          description: "The service fails open because its health checks fail, or too many heartbeats are missing. registry lbsync status says which."
          runbook_url: docs/alerts.md#rollcalllbsyncholdspool
      - alert: RollcallLbsyncPoolEmpty
        expr: >-
          (sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync",state="up"}) == 0
          or min by (namespace, job, instance, service) (rollcall_lbsync_target_working_servers{job="rollcall-lbsync"}) == 0)
          and sum by (namespace, job, instance, service) (rollcall_lbsync_pool_servers{job="rollcall-lbsync"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Visitors of {{ $labels.service }} get no answer at {{ $labels.instance }}"
          description: "The service has hosts, and none of them works: they are drained, down, or fail the balancer's checks."
          runbook_url: docs/alerts.md#rollcalllbsyncpoolempty
      - alert: RollcallLbsyncRequestsFail
        expr: rollcall_lbsync_target_outage{job="rollcall-lbsync"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Most requests for {{ $labels.service }} fail or hang at {{ $labels.instance }}"
          description: "HAProxy counts 5xx, timeouts or requests without a response, or no frontend leads to the backend. The registry's page says which."
          runbook_url: docs/alerts.md#rollcalllbsyncrequestsfail
      - alert: RollcallLbsyncEntriesRejected
        expr: sum by (namespace, job, instance, service, reason) (rollcall_lbsync_rejected_entries{job="rollcall-lbsync"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} entries of {{ $labels.service }} are rejected: {{ $labels.reason }}"
          description: "They get no traffic. /status names them."
          runbook_url: docs/alerts.md#rollcalllbsyncentriesrejected
      - alert: RollcallLbsyncReloadsFail
        expr: increase(rollcall_lbsync_target_reloads_total{job="rollcall-lbsync",result="failure"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} at {{ $labels.instance }} refuses to reload"
          description: "lbsync put the last good file back each time. Its log quotes the balancer."
          runbook_url: docs/alerts.md#rollcalllbsyncreloadsfail
      - alert: RollcallLbsyncConfigRefused
        expr: rollcall_lbsync_config_last_reload_success{job="rollcall-lbsync"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} refuses its lbsync.yaml"
          description: "The one from before is still in use. The log gives line and column of each error."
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
          description: "That of its own port. When it has expired, feeds are refused and metrics may be; the balancers go on."
          runbook_url: docs/alerts.md#rollcalllbsynccertificateexpires
      - alert: RollcallLbsyncTLSFilesUnusable
        expr: rollcall_tls_last_reload_success{job="rollcall-lbsync"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "lbsync {{ $labels.instance }} cannot use the files of its listen_tls"
          description: "The former ones are still in use, until they expire. A restart would fail."
          runbook_url: docs/alerts.md#rollcalllbsynctlsfilesunusable
      - alert: RollcallLbsyncSlow
        expr: histogram_quantile(0.99, sum by (namespace, job, le) (rate(rollcall_lbsync_change_seconds_bucket{job="rollcall-lbsync"}[15m]))) > 10
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Changes take {{ $value | humanizeDuration }} from the registry to a balancer"
          description: "Reloads are limited, fail, or the machine is too busy."
          runbook_url: docs/alerts.md#rollcalllbsyncslow
