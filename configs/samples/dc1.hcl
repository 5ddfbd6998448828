# The only server of dc1. "make run" starts it, and registers the services of consul.d/services.hcl.
# On a machine of its own, use this file as /etc/consul.d/agent.hcl, with that machine's name and address.
# Then also set this key, which keeps other machines out. Create it once with "consul keygen", for both datacenters.
# encrypt = "YOUR-GOSSIP-KEY"

datacenter         = "dc1"
primary_datacenter = "dc1"
node_name          = "demo"
server             = true
bootstrap_expect   = 1
data_dir           = "/var/lib/consul"
bind_addr          = "127.0.0.1" # for the traffic between agents

ui_config { enabled = true }
