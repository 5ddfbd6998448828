. "$TOP/test/docs/testdata/deny.sh"
first web-1 10.0.0.1
machine api-1 10.0.0.11
deny web-1
echo 'acl { enabled = true default_policy = "deny" enable_token_persistence = true }' >"$W/acl.hcl"
put api-1 "$W/acl.hcl" /etc/consul.d/acl.hcl
server 1 web-1
ready
client api-1
cat >"$W/setup.sh" <<'SH'
consul acl agent-token "$(hostname)"
[ "$(hostname)" = web-1 ] || "$TOP/scripts/demo-web.pl" 127.0.0.1:8080 "hello from api" >/dev/null 2>&1 &
SH
echo 'until consul catalog datacenters; do sleep 0.1; done' >"$W/wait.sh"
on api-1 "$W/wait.sh" >/dev/null 2>&1
on api-1,web-1 "$W/setup.sh" >/dev/null
