# Alerts for Prometheus (rule_files). They take what /v1/agent/metrics?format=prometheus
# shows of servers and clients alike; job and instance are Prometheus' own labels.
# Times and bounds suit servers that are within 200 ms of each other: change them as
# you know better. docs/reference/metrics.md says what each metric is.
groups:
  # Only the leader reports health. These alerts leave out its name, so that they last over an election.
  - name: consul-services
    interval: 10s
    rules:
      # The agents that clients ask report this, so scrape all that answer DNS.
      - alert: ConsulNameFails
        expr: count by (name) (consul_dns_name_failing)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The clients of {{ $value }} agents get no answer for {{ $labels.name }}"
          description: "To see why, run on such an agent: consul explain {{ $labels.name }}. To see what has happened, run: consul history -health -since=1h"
      - alert: ConsulNameGone
        expr: count by (name) (consul_dns_name_gone)
        labels: {severity: warning}
        annotations:
          summary: "Clients still ask for {{ $labels.name }}, which has been gone for over an hour"
          description: "To find them, run: consul lookups {{ $labels.name }}"
      - alert: ConsulTwoPrimaries
        expr: max by (service, tag) (consul_health_single_instances) > 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} instances of {{ $labels.service }} have the single tag {{ $labels.tag }}"
          description: "Fence all but one, and remove their tag. consul status names them. See docs/guides/one-writer.md."
      - alert: ConsulServiceDown
        expr: >-
          max by (job, datacenter, service) (consul_health_instances{status="critical"}) > 0
          unless sum by (job, datacenter, service) (consul_health_instances{status=~"passing|warning"}) > 0
          unless max by (job, datacenter, service) (consul_health_service_covered)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has no healthy instance in {{ $labels.datacenter }}"
          description: "To see why, and where its traffic goes, run: consul explain {{ $labels.service }}.service.{{ $labels.datacenter }}.consul"
      - alert: ConsulServiceFailedOver
        expr: >-
          max by (job, datacenter, service) (consul_health_instances{status="critical"}) > 0
          and max by (job, datacenter, service) (consul_health_service_covered)
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has no healthy instance in {{ $labels.datacenter }}, and other instances serve its clients"
          description: "To see where its traffic goes, run there: consul explain {{ $labels.service }}.service.consul"
      - alert: ConsulServiceDegraded
        expr: >-
          max by (job, datacenter, service) (consul_health_instances{status="critical"})
          >= (sum by (job, datacenter, service) (consul_health_instances{status=~"passing|warning"}) > 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.service }} has lost half of its instances or more in {{ $labels.datacenter }}"
          description: "The others carry its load. The service's web page shows the failing checks."
      - alert: ConsulMassRemoval
        expr: max by (job, datacenter, kind) (consul_state_mass_removed_names) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} names of {{ $labels.kind }} are missing in {{ $labels.datacenter }} after a mass removal"
          description: "To see who has removed them, and the command that repairs it, run: consul status -datacenter={{ $labels.datacenter }}"
  - name: consul-servers
    rules:
      - alert: ConsulNoLeader
        expr: consul_server_leader_known == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: "Nothing can be written, and reads need ?stale. DNS goes on with what it knows. See the server's log, and `consul operator raft list-peers` on each server."
      - alert: ConsulPeersTooFew
        expr: consul_raft_peers < max_over_time(consul_raft_peers[1d])
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} servers are left in the cluster"
          description: "The cluster had more servers within the last day. Bring them back, or others in their place."
      - alert: ConsulQuorumAtRisk
        expr: consul_autopilot_failure_tolerance == 0 and on (job, instance) consul_raft_peers > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: no more server may fail"
          description: "One more failure, and the cluster has no quorum. See `consul operator autopilot state`."
      - alert: ConsulAutopilotUnhealthy
        expr: consul_autopilot_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: autopilot finds a server unhealthy"
          description: "See `consul operator autopilot state` for which one."
      - alert: ConsulElections
        expr: increase(consul_raft_state_candidate[1h]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stood for election {{ $value | humanize }} times in an hour"
          description: "Servers lose sight of each other: look at the network between them, at their processors and at their disks."
      - alert: ConsulRaftCommitSlow
        expr: rate(consul_raft_commitTime_sum[5m]) / rate(consul_raft_commitTime_count[5m]) > 100
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a write takes {{ $value | humanize }} ms"
          description: "Until a majority has an entry on its disk. Compare with ConsulDiskSlow; else it is the network."
      - alert: ConsulDiskSlow
        expr: rate(consul_raft_disk_write_sum[5m]) / rate(consul_raft_disk_write_count[5m]) > 50
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the disk takes {{ $value | humanize }} ms for a write of the log"
          description: "The data directory wants a disk of its own, or a faster one."
      - alert: ConsulDiskHung
        expr: consul_raft_disk_hung == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the disk takes no writes"
          description: "It is full or does not answer. The server takes no part in the cluster until it does."
      - alert: ConsulServersDiffer
        expr: consul_state_differing_servers > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} servers hold another state than the rest"
          description: "See the leader's log for which ones. Remove their data directory and let them join again."
      - alert: ConsulReplicationBehind
        expr: >-
          max by (job, instance) ({__name__=~"consul_leader_replication_(config_entries|dns_zones|acl_policies|acl_roles|acl_tokens)_lag"}) > 600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: nothing has been copied from the primary datacenter for {{ $value | humanizeDuration }}"
          description: "The primary datacenter cannot be reached, or the replication token may not read it."
      - alert: ConsulReplicationStopped
        expr: consul_leader_replication_stopped == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the primary datacenter does not hold the data that were copied from it"
          description: "Restore a snapshot in the primary. If it was rebuilt on purpose, run consul federation accept here."
      - alert: ConsulSecondaryZoneExpired
        expr: sum by (job, datacenter) (max by (job, datacenter, state) (consul_dns_secondary_zones{state=~"expired|empty"})) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Secondary zones in datacenter {{ $labels.datacenter }} have expired, or were never copied: {{ $value }}"
          description: "Their answers are stale or SERVFAIL. consul doctor names the zones and the causes. See docs/guides/zone-transfers.md."
      - alert: ConsulSecondaryZoneBehind
        expr: sum by (job, datacenter) (max by (job, datacenter, state) (consul_dns_secondary_zones{state=~"failing|held"})) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Secondary zones in datacenter {{ $labels.datacenter }} are not being copied: {{ $value }}"
          description: "Their transfers fail or are held. consul doctor names the zones and the causes. See docs/guides/zone-transfers.md."
      - alert: ConsulDrainEnds
        expr: min by (job, datacenter) (consul_state_drains_next_end) < 900
        labels: {severity: warning}
        annotations:
          summary: "A drain of datacenter {{ $labels.datacenter }} ends in {{ $value | humanizeDuration }}"
          description: "Its instances then get traffic again. If the work goes on, start another drain and cancel this one."
      - alert: ConsulNodesStale
        expr: consul_catalog_stale_nodes > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} Kubernetes clusters or other nodes with heartbeats are not kept up to date"
          description: "Their instances are stale, and turn critical if consul-kubernetes stays silent. `consul doctor` names them."
      - alert: ConsulAgentDisconnected
        # The minute bridges an election, after which the new leader has to find the agent again.
        expr: max by (job, datacenter, node) (max_over_time(consul_agents_disconnected_node[1m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} in {{ $labels.datacenter }} is alive, but connected to no server"
          description: "It cannot register services or follow the catalog. Run `consul doctor` there: the server port is blocked, or a certificate has expired."
      - alert: ConsulSetupFails
        expr: consul_setup_fault == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a fault in the set-up of its cluster or federation ({{ $labels.code }})"
          description: "`consul status` there names the key, the address and what to do."
      - alert: ConsulBackupOld
        expr: consul_snapshots_age > 2 * consul_snapshots_interval
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has saved no backup for {{ $value | humanizeDuration }}"
          description: "consul doctor on this server names the cause. See docs/guides/backup.md."
      - alert: ConsulBackupFails
        expr: consul_snapshots_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not save or copy its latest backup"
          description: "consul doctor on this server names the cause, and the log has the output of snapshots.command."
  - name: consul-federation
    rules:
      - alert: ConsulDatacenterDown
        expr: consul_federation_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no current names of {{ $labels.datacenter }}"
          description: "Its servers are down, have no leader, or cannot be reached. Run consul federation status on this server, and see docs/reference/federation.md."
      - alert: ConsulLinkDown
        expr: consul_federation_links{state="down"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} links with other datacenters are down"
          description: "The other links may still carry the traffic. consul federation status names each link and the cause."
      # Each link that is down is a problem too, and has its own alert. A link that drops again and again is a problem while it is up.
      - alert: ConsulFederationProblem
        expr: consul_federation_problems > on (job, instance) consul_federation_links{state="down"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has found a problem between datacenters"
          description: "consul federation status has a line for each problem, with its cause and what to do."
  - name: consul-dns
    rules:
      - alert: ConsulDNSErrors
        expr: >-
          sum by (job, instance) (rate(consul_dns_responses{rcode="SERVFAIL"}[5m]))
          / sum by (job, instance) (rate(consul_dns_responses[5m])) > 0.01
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of DNS answers are SERVFAIL"
          description: "Names of ours that no server told, or recursors that do not answer: compare consul_dns_recursor_failed."
      - alert: ConsulDNSStale
        expr: rate(consul_dns_stale_queries[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers from data that may be behind"
          description: "It does not reach a server that knows a leader. consul_dns_data_age_seconds says of which datacenter."
      # A service's series begins with its first episode, which rate() cannot see. A new series therefore counts too,
      # if the agent was scraped before.
      - alert: ConsulServiceOnLastResort
        expr: >-
          sum by (job, service) (rate(consul_dns_last_resort[5m]) > 0 or rate(consul_mesh_proxy_last_resort[5m]) > 0
          or ((consul_dns_last_resort > 0 unless consul_dns_last_resort offset 5m)
          or (consul_mesh_proxy_last_resort > 0 unless consul_mesh_proxy_last_resort offset 5m))
          and on (job, instance) consul_dns_steered offset 5m)
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has too few healthy instances, and failing ones get its traffic"
          description: "The LastResort of its traffic-policy is in use. Run: consul explain {{ $labels.service }}.service.consul"
      - alert: ConsulDatacenterCutOff
        expr: consul_dns_data_age_seconds > 30
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has heard nothing of {{ $labels.datacenter }} for {{ $value | humanizeDuration }}"
          description: "Its names are answered as they were. Look at the servers of that datacenter and at the way to them."
      - alert: ConsulDNSSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(consul_dns_latency_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one DNS answer of a hundred takes longer than {{ $value | humanizeDuration }}"
          description: "If consul_dns_late grows, queries wait for an agent that is paused or short of CPU. Otherwise look for slow recursors in consul_dns_recursor_query."
      - alert: ConsulDNSUpstreamDown
        expr: count by (job, server) (consul_dns_upstream_healthy == 0) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The DNS server {{ $labels.server }} does not answer {{ $value }} agents"
          description: "It is a recursor, or a server of a forwarded zone. consul doctor on such an agent names the zones and the error."
      - alert: ConsulDNSDropped
        expr: rate(consul_dns_dropped[5m]) + rate(consul_dns_limited[5m]) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leaves {{ $value | humanize }} DNS questions a second without a whole answer"
          description: "More questions than it takes, or too many of one network: see dns_config and consul_dns_top_questions."
      - alert: ConsulDNSQueriesLost
        expr: increase(consul_dns_socket_dropped[5m]) + increase(consul_dns_dropped[5m]) >= 10 or increase(consul_dns_send_failed[5m]) >= 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost {{ $value | humanize }} DNS queries in 5 minutes"
          description: "Its socket or the queue of its slow path was full, or replies could not be sent. Run on that machine: consul status"
  - name: consul-agents
    rules:
      - alert: ConsulRequestsWait
        expr: histogram_quantile(0.9, sum by (job, instance, class, le) (rate(consul_cpu_turn_wait_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: one long request of ten waits more than a second for the CPU (class {{ $labels.class }})"
          description: "DNS does not wait behind them. Find the busiest routes in consul_api_http, and shorten those lists or add cores."
      - alert: ConsulCertificateEnds
        expr: consul_agent_tls_cert_expiry < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the certificate of tls.{{ $labels.listener }} ends in {{ $value | humanizeDuration }}"
          description: "Put another one in its place and reload the agent."
      - alert: ConsulCertificateEndsSoon
        expr: consul_agent_tls_cert_expiry < 2 * 86400
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the certificate of tls.{{ $labels.listener }} ends in {{ $value | humanizeDuration }}"
          description: "Put another one in its place and reload the agent."
      - alert: ConsulAuthorityEnds
        expr: consul_agent_tls_ca_expiry < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the authority of tls.{{ $labels.listener }} ends in {{ $value | humanizeDuration }}"
          description: "Add a new one to ca_file on all agents, then replace their certificates: see docs/guides/tls.md."
      - alert: ConsulAuthorityEndsSoon
        expr: consul_agent_tls_ca_expiry < 7 * 86400
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the authority of tls.{{ $labels.listener }} ends in {{ $value | humanizeDuration }}"
          description: "Add a new one to ca_file on all agents, then replace their certificates: see docs/guides/tls.md."
      - alert: ConsulEnrolmentRunsOut
        expr: consul_enrolment_invitations_uses_left <= 0.1 or consul_enrolment_invitations_time_left <= 0.1 or consul_enrolment_room_left <= 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: an invitation for several machines, or the room for client agents, is in its last tenth"
          description: "consul status says which, and what to do."
      - alert: ConsulMachinesCannotEnrol
        expr: consul_enrolment_invitations_refusing > 0 or consul_enrolment_room_left == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: new machines are refused, because their invitation or the room for client agents has run out"
          description: "consul status says which, and what to do."
      - alert: ConsulMeshCertificateNotRenewed
        expr: consul_mesh_cert_expiry{kind!="root"} < consul_mesh_cert_lifetime / 3
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the {{ $labels.kind }} certificate of {{ $labels.name }} ends in {{ $value | humanizeDuration }}"
          description: "Its renewal fails. consul doctor on this machine names the cause."
      - alert: ConsulMeshRootEnds
        expr: consul_mesh_cert_expiry{kind="root"} < 90 * 86400 < consul_mesh_cert_lifetime / 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the root of the mesh ends in {{ $value | humanizeDuration }}"
          description: "Rotate it: see docs/guides/mesh.md."
      - alert: ConsulMeshCannotSign
        expr: consul_mesh_ca_can_sign == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot sign certificates of the mesh"
          description: "consul doctor tries again and names the cause."
      - alert: ConsulGossipKeysLeft
        expr: consul_gossip_keys > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} gossip keys are in use in the {{ $labels.network }} pool"
          description: "A change of keys has not been ended: `consul keyring -list`, then `-remove` the old one."
      - alert: ConsulGossipQueue
        expr: max by (job, instance) ({__name__=~"consul_serf_queue_(Intent|Event|Query)", quantile="0.99"}) > 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} messages wait to be gossiped"
          description: "More happens in the pool than it can tell: user events in a loop, or members that come and go."
      - alert: ConsulMembersFlap
        expr: increase(consul_serf_member_flap[1h]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: members of the {{ $labels.network }} pool failed and came back {{ $value | humanize }} times in an hour"
          description: "Machines without time for their agent, or packets that get lost."
      - alert: ConsulRequestsLimited
        expr: rate(consul_client_rpc_exceeded[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not ask servers as often as it is asked"
          description: "Somebody asks this agent in a loop, or limits.rpc_rate is too low."
      - alert: ConsulExternalChecksNotRun
        expr: consul_external_checks_not_run > 0 or (consul_external_checks > 0 and consul_external_checkers == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: no checker runs {{ $value }} external checks"
          description: "Their services keep their status, also when they are down. `consul doctor` says why."
      - alert: ConsulFilesShort
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) consul_version
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of the files open that it may"
          description: "Blocking queries and DNS over TCP need one each. LimitNOFILE of the unit sets the limit."
      - alert: ConsulRestarts
        expr: changes(process_start_time_seconds[1h]) > 2 and on (job, instance) consul_version
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was started {{ $value }} times in an hour"
          description: "See `journalctl -u consul` for why it ends."
      - alert: ConsulProcessorShort
        expr: consul_runtime_sched_wait_p99_ns > 50e6
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: work waits {{ $value | humanize }} ns for a processor"
          description: "The machine has no time for the agent: checks, elections and DNS answers come late."
      - alert: ConsulSeriesRefused
        expr: consul_telemetry_series_refused > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for more metrics"
          description: "Others are counted as before. Use telemetry.prefix_filter to leave some out."
