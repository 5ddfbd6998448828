. "$TOP/test/docs/testdata/enrolled.sh"
first fra-1 10.0.0.1
machine web-1 10.0.0.11
machine ams-1 10.1.0.1
machine db-1 10.1.0.11

# The branch is behind a router that translates addresses. Nothing else has a route to it.
machine router 10.9.0.1
machine shop-1 10.9.0.2
ip link set "port$machines" netns "${pids[router]}"
at router <<END
ip addr add 192.168.1.1/24 dev port$machines
ip link set port$machines up
echo 1 >/proc/sys/net/ipv4/ip_forward
nft 'table ip nat { chain out { type nat hook postrouting priority 100; oifname "eth0" masquerade; }; }'
END
at shop-1 <<END
ip addr flush dev eth0
ip addr add 192.168.1.2/24 dev eth0
ip route replace default via 192.168.1.1
END

package fra-1,web-1,ams-1,db-1,shop-1
machine upstream 10.0.0.53
at upstream <<<'setsid consul agent -dev -client=10.0.0.53 -dns-port=53 -domain=example >/dev/null 2>&1 &'

# The default server has run on two machines.
at fra-1,ams-1 <<END
systemctl start consul
consul kv put before enrolment
END
