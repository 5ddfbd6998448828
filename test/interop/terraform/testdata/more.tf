# Further resources that the rights of the example allow.

resource "consul_config_entry" "more" {
  kind        = "service-defaults"
  name        = "web"
  config_json = jsonencode({ Protocol = "http", TransparentProxy = {} })
}

resource "consul_key_prefix" "more" {
  path_prefix = "web/more/"
  subkeys     = { a = "1", "b/c" = "" }
}

resource "dns_aaaa_record_set" "more" {
  zone      = "corp.example."
  name      = "more"
  addresses = ["2001:db8::1", "2001:db8::2"]
}

resource "dns_txt_record_set" "more" {
  zone = "corp.example."
  txt  = ["v=spf1 mx -all", "more"]
}

resource "dns_mx_record_set" "more" {
  zone = "corp.example."
  mx {
    preference = 10
    exchange   = "more.corp.example."
  }
}

resource "dns_srv_record_set" "more" {
  zone = "corp.example."
  name = "_ldap._tcp"
  srv {
    priority = 10
    weight   = 1
    port     = 389
    target   = "more.corp.example."
  }
}
