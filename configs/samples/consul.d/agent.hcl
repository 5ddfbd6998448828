# Configuration of a Consul agent. The agent reads all .hcl and .json files in
# this directory in alphabetical order. Check them with "consul validate".
#
# These settings run a single-server cluster that only this machine can reach.
# After you change them, run "systemctl restart consul". For changes to services,
# checks, dns_config, log_level and limits, "systemctl reload consul" is enough.

datacenter = "dc1"

# The agent keeps its state in this directory. The -data-dir flag overrides this
# setting, and the systemd unit passes that flag.
data_dir = "/var/lib/consul"

# For a cluster of three servers, set bootstrap_expect = 3 on each server, and
# list the other two in retry_join. For a client agent, remove both lines.
server           = true
bootstrap_expect = 1

# The address for traffic between agents. If the cluster has other machines, use
# an address that they can reach, such as "10.0.0.5" or "{{ GetPrivateIP }}".
bind_addr = "127.0.0.1"

# The addresses on which DNS and HTTP listen, separated by spaces. Commands look
# for the agent at 127.0.0.1.
client_addr = "127.0.0.1"

# To let other machines ask with "dig @THIS-MACHINE -p 8600", add this machine's
# address for DNS. HTTP then stays on loopback.
# addresses { dns = "127.0.0.1 10.0.0.5" }

# The web UI is at http://127.0.0.1:8500/ui/. To open it from another machine,
# run this command there:
#   ssh -N -L 8500:127.0.0.1:8500 THIS-MACHINE
ui_config {
  enabled = true
}

# node_name = "machine-1"                  # default: the host name
# node_meta { rack = "r1" }                # key/value metadata for this node
# log_level = "INFO"                       # TRACE, DEBUG, INFO, WARN, ERROR

# retry_join = ["10.0.0.6", "10.0.0.7"]    # other agents in this datacenter
# encrypt    = ""                          # the gossip key; create one with "consul keygen"

# To resolve names such as web.service.dc2.consul, join the datacenters.
# primary_datacenter = "dc1"               # the first datacenter; the same on all agents
# retry_join_wan     = ["10.1.0.5"]        # servers of another datacenter; only on servers

# A server saves backups automatically. These are the defaults; see docs/guides/backup.md.
# snapshots {
#   interval = "1h"                        # "0s" turns backups off
#   retain   = 24                          # keeps the newest 24, plus one for each of the last seven days
#   path     = "/var/lib/consul-snapshots"
#   command  = []                          # a command that copies each backup, such as ["rsync", "{}", "backup-host:consul/"]
# }

# ports {
#   dns  = 8600                            # the systemd unit also allows port 53
#   dns_tls = 853                          # DNS over TLS, with the certificate of tls.https
#   http = 8500
#   http_steered = 8510                    # for proxies that should follow drains and failover
# }

# dns_config {
#   only_passing = false                   # if true, DNS also omits instances whose status is warning
#   node_ttl     = "0s"
#   service_ttl { "*" = "0s" }             # each key is a service name, "prefix*" or "*"
# }

# enable_local_script_checks = true        # allows checks that are defined in these files to run commands
