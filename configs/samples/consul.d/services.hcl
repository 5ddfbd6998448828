# Sample services: three instances of "web" and a primary "db". To look them up:
#
#   dig @127.0.0.1 -p 8600 web.service.dc1.consul SRV
#   dig @127.0.0.1 -p 8600 primary.db.service.dc1.consul
#
# The "web" instances have TTL checks, so no real program needs to run. To mark
# one instance as critical, and then as passing again:
#
#   curl -X PUT http://127.0.0.1:8500/v1/agent/check/fail/service:web-2
#   curl -X PUT http://127.0.0.1:8500/v1/agent/check/pass/service:web-2

service {
  id   = "web-1"
  name = "web"
  port = 8081
  tags = ["v1", "blue"]

  check {
    name   = "web-1 reports"
    ttl    = "8760h"
    status = "passing"
  }
}

service {
  id   = "web-2"
  name = "web"
  port = 8082
  tags = ["v1", "green"]

  check {
    name   = "web-2 reports"
    ttl    = "8760h"
    status = "passing"
  }
}

service {
  id   = "web-3"
  name = "web"
  port = 8083
  tags = ["v2"]
  meta { release = "canary" }

  # The relative weight of this instance, for each status of its checks.
  weights {
    passing = 1
    warning = 1
  }

  check {
    name   = "web-3 reports"
    ttl    = "8760h"
    status = "passing"
  }
}

service {
  name = "db"
  port = 5432
  tags = ["primary"]

  # For a real database, add a check that connects to the port:
  # check {
  #   tcp      = "127.0.0.1:5432"
  #   interval = "10s"
  #   timeout  = "2s"
  # }
}

# This check applies to the whole node. While it is critical, DNS returns none of
# the node's services.
#
# check {
#   id       = "disk"
#   name     = "free disk space"
#   args     = ["/usr/local/bin/check-disk"]
#   interval = "30s"
#   timeout  = "5s"
# }
