datacenter = "mounted"

service {
  name = "web"
  port = 80
}
