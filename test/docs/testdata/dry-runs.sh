first server-1 10.0.0.1
cat >"$W/services.hcl" <<'HCL'
service { name = "postgres" tags = ["primary"] address = "10.0.1.1" port = 5432 }
HCL
put server-1 "$W/services.hcl" /etc/consul.d/services.hcl
server 1 server-1
ready
