. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine other 10.1.0.1
machine web-1 10.1.0.2
init
enroll other -new-datacenter=dc2
package web-1
install -o reader -m 0600 /etc/consul.token management.token
# Each kind retries by itself after the join. A dry run succeeds only when all of them were copied.
at other <<<'until consul federation promote -token-file=management.token -dry-run >/dev/null 2>&1; do sleep 0.1; done'
# The primary takes one write while it is cut off, and is then lost.
ip route add blackhole 10.1.0.0/16
echo 'Kind = "service-defaults" Name = "late"' | consul config write -
kill -KILL "$(</run/consul.pid)"
sleep 1
ss -K dst 10.1.0.1 >/dev/null 2>&1 || true
ip route del blackhole 10.1.0.0/16
