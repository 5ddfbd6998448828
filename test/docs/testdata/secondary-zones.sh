. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine bind 10.0.0.5
package bind
at bind <<'END'
mkdir -p /etc/bind /var/cache/bind
mount -t tmpfs none /etc/bind
mount -t tmpfs none /var/cache/bind
printf '$TTL 60\n@ SOA ns hostmaster 2027010100 3600 600 1209600 60\n@ NS ns\nns A 10.0.0.5\nprinter A 10.0.0.40\n' >/var/cache/bind/corp.example.zone
END
init
configure server-1 dns.hcl restart <<<'addresses { dns = "127.0.0.1 10.0.0.1" }'
ready
