# The only server of dc2, with two instances of "web". "make run" starts it beside dc1.hcl.
# On a machine of its own, use this file as /etc/consul.d/agent.hcl, with that machine's name and address.
# Then also set this key, which keeps other machines out. Create it once with "consul keygen", for both datacenters.
# encrypt = "YOUR-GOSSIP-KEY"

datacenter         = "dc2"
primary_datacenter = "dc1"
node_name          = "remote"
server             = true
bootstrap_expect   = 1
data_dir           = "/var/lib/consul"
bind_addr          = "127.0.0.2"   # for the traffic between agents
retry_join_wan     = ["127.0.0.1"] # the server of dc1
client_addr        = "127.0.0.2"   # for DNS and HTTP; remove this line on a machine of its own

service {
  id   = "web-1"
  name = "web"
  port = 9081
}

service {
  id   = "web-2"
  name = "web"
  port = 9082

  # This check keeps the status that was last reported, so no real program needs to run.
  check {
    ttl    = "8760h"
    status = "passing"
  }
}
