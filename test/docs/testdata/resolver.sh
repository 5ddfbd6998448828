. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine public 10.0.0.53
machine dc1 10.0.0.10
init -service=web
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=resolver \
	-addext subjectAltName=DNS:resolver.corp.example -keyout "$W/key.pem" -out "$W/cert.pem" 2>/dev/null
cp "$W/cert.pem" /etc/consul.d/corp-ca.pem
echo 'dns_config { recursor_ca_file = "/etc/consul.d/corp-ca.pem" }' >/etc/consul.d/corp-ca.hcl

# serve MACHINE: runs unbound with the lines on the standard input.
serve() {
	printf 'server:\nusername: ""\nchroot: ""\npidfile: ""\ndo-ip6: no\naccess-control: 10.0.0.0/8 allow\nlocal-zone: "." static\n' >"$W/$1.conf"
	cat >>"$W/$1.conf"
	printf '! command -v unbound >/dev/null || unbound -c %q\n' "$W/$1.conf" >"$W/$1.sh"
	on "$1" "$W/$1.sh"
}
serve public <<END
interface: 10.0.0.53@853
tls-service-key: "$W/key.pem"
tls-service-pem: "$W/cert.pem"
local-data: "www.example.net A 192.0.2.80"
local-data: "www.ad.corp.example A 192.0.2.81"
local-data: "db.example.net CNAME db.privatelink.example.net"
local-data: "db.privatelink.example.net A 192.0.2.82"
END
serve dc1 <<END
interface: 10.0.0.10
local-data: "_ldap._tcp.ad.corp.example SRV 0 100 389 dc1.ad.corp.example"
local-data: "dc1.ad.corp.example A 10.0.0.10"
local-data: "ip-10-8-0-7.eu-west-1.compute.internal A 10.8.0.7"
local-data: "gateway.vpn.example A 10.9.0.1"
END
configure server-1 web.hcl <<<'service { name = "web" port = 80 }'
