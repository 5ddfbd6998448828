first server-1 10.0.0.1
machine other 10.1.0.1
machine laptop 10.0.0.99
echo 'addresses { dns = "127.0.0.1 10.0.0.1" }' >/etc/consul.d/listen.hcl
echo "encrypt = \"$GOSSIP_KEY\"" >/etc/consul.d/gossip.hcl
server 1 server-1
ready
