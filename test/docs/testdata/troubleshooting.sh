first server-1 10.0.0.1
cat >"$W/web.hcl" <<'HCL'
service { name = "sms" port = 81 check { tcp = "127.0.0.1:81" interval = "1s" } }
HCL
put server-1 "$W/web.hcl" /etc/consul.d/web.hcl
server 1 server-1
ready
