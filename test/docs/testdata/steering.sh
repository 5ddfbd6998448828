first server-1 10.0.0.1
cat >"$W/web.hcl" <<'HCL'
locality { region = "eu" zone = "a" }
service { name = "web" id = "web-1" address = "10.0.1.1" port = 80 meta { version = "1" } }
service { name = "web" id = "web-2" address = "10.0.2.1" port = 80 meta { version = "1" } locality { zone = "b" } }
service { name = "web" id = "web-3" address = "10.0.1.2" port = 80 meta { version = "2" } }
HCL
put server-1 "$W/web.hcl" /etc/consul.d/web.hcl
server 1 server-1
ready
