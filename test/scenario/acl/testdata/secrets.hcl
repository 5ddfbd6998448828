# TestSecretsStayIn replaces each <KEY> by a distinct secret, and each <KEY part> by another one. MOCK is the address of a server that
# fails every request, and DIR is an empty directory.
enable_debug               = true
enable_local_script_checks = true
encrypt                    = "<encrypt>"
recursors                  = ["https://MOCK/dns-query?key=<recursors>#resolver.example"]
retry_join                 = ["provider=aws tag_key=a tag_value=b secret_access_key=<retry_join>"]
retry_join_wan             = ["provider=aws tag_key=a tag_value=b secret_access_key=<retry_join_wan>"]

acl {
  tokens {
    initial_management               = "<acl.tokens.initial_management>"
    agent                            = "<acl.tokens.agent>"
    agent_recovery                   = "<acl.tokens.agent_recovery>"
    config_file_service_registration = "<acl.tokens.config_file_service_registration>"
    default                          = "<acl.tokens.default>"
    dns                              = "<acl.tokens.dns>"
    replication                      = "<acl.tokens.replication>"
  }
}

connect {
  enabled     = true
  ca_provider = "vault"
  ca_config {
    address               = "http://MOCK"
    token                 = "<connect.ca_config token>"
    root_pki_path         = "root"
    intermediate_pki_path = "intermediate"
  }
}

containers { token = "<containers.token>" }

dns_config {
  cookie_secret = "<dns_config.cookie_secret>"
  transfer {
    allow = ["127.0.0.0/8"]
    key "k" { secret = "<dns_config.transfer.key.NAME.secret>" }
  }
}

external_checks {
  enabled = true
  allow   = ["127.0.0.0/8"]
  token   = "<external_checks.token>"
}

federation {
  datacenter "old" {
    consul = ["http://MOCK"]
    token  = "<federation.datacenter.NAME.token>"
  }
}

snapshots {
  interval = "1h"
  path     = "DIR"
  command  = ["/bin/sh", "-c", "exit 1", "<snapshots.command>"]
}

ui_config {
  enabled          = true
  metrics_provider = "prometheus"
  metrics_proxy {
    base_url    = "http://u:<ui_config.metrics_proxy.base_url>@MOCK"
    add_headers = [{ name = "X-Key", value = "<ui_config.metrics_proxy.add_headers.value>" }]
  }
}

checks = [
  {
    name     = "by-http"
    token    = "<checks.token>"
    http     = "http://u:<checks.http password>@MOCK/check?k=<checks.http query>"
    method   = "POST"
    header   = { X-Key = ["<checks.header>"] }
    body     = "<checks.body>"
    interval = "1s"
  },
  { name = "by-script", args = ["/bin/sh", "-c", "exit 2", "<checks.args>"], interval = "1s" },
]

services = [{
  name  = "shop"
  token = "<services.token>"
  check = { http = "http://MOCK/drop?k=<services.check.http>", header = { X-Key = ["<services.check.header>"] }, interval = "1s" }
}]

watches = [
  { type = "nodes", token = "<watches.token>", args = ["/bin/sh", "-c", "exit 1", "<watches.args>"] },
  { type = "nodes", token = "<watches.token>", handler = "exit 1 # <watches.handler>" },
  {
    type         = "nodes"
    token        = "<watches.token>"
    handler_type = "http"
    http_handler_config = {
      path   = "http://u:<watches.http_handler_config.path password>@MOCK/hook/<watches.http_handler_config.path path>?k=<watches.http_handler_config.path query>"
      header = { X-Key = ["<watches.http_handler_config.header>"] }
    }
  },
  {
    type                = "nodes"
    token               = "<watches.token>"
    handler_type        = "http"
    http_handler_config = { path = "http://MOCK/drop/<watches.http_handler_config.path path>?k=<watches.http_handler_config.path query>" }
  },
]

# These keys have no effect, but files that were written for Consul contain them.
auto_config { intro_token = "<auto_config.intro_token>" }
cloud {
  auth_url      = "http://u:<cloud.auth_url>@MOCK"
  client_secret = "<cloud.client_secret>"
}
global_registry { token = "<global_registry.token>" }
telemetry {
  prometheus_retention_time = "1m"
  circonus_api_token        = "<telemetry.circonus_api_token>"
  circonus_api_url          = "http://u:<telemetry.circonus_api_url>@MOCK"
  circonus_submission_url   = "http://MOCK/<telemetry.circonus_submission_url>"
}
