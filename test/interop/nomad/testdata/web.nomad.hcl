variable "release" { type = string }
variable "server" { type = string }
variable "broken" { type = string }

job "web" {
  constraint {
    attribute = "${attr.consul.version}"
    operator  = "semver"
    value     = ">= 1.8.0"
  }
  update {
    canary           = 1
    health_check     = "checks"
    min_healthy_time = "1s"
  }
  group "web" {
    count = 2
    network {
      port "http" {}
    }
    task "web" {
      driver = "raw_exec"
      consul {} # gives the templates a token
      config {
        command = var.server
        args    = ["${NOMAD_ADDR_http}", "${var.release} ${COLOR}"]
      }
      resources {
        cpu    = 20
        memory = 32
      }
      template {
        data        = "COLOR={{ key \"web/color\" }}"
        destination = "local/color.env"
        env         = true
        splay       = "0s"
      }
      template {
        data        = "{{ range service \"web\" }}{{ .Port }} {{ end }}"
        destination = "local/peers"
        change_mode = "noop"
      }
      service {
        name        = "web"
        port        = "http"
        tags        = ["live"]
        canary_tags = ["canary"]
        check {
          name     = "answers"
          type     = "http"
          path     = "/"
          interval = "1s"
          timeout  = "5s"
        }
        check {
          name     = "not broken"
          type     = "script"
          command  = "/bin/sh"
          args     = ["-c", "test ! -e ${var.broken}/${NOMAD_PORT_http} || exit 2"]
          interval = "1s"
          timeout  = "5s"
        }
      }
    }
  }
}
