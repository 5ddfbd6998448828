# Three servers and two clients with a service each:
#
#   (umask 077 && echo "CONSUL_GOSSIP_KEY=$(openssl rand -base64 32)" >.env)   # only once
#   docker compose up --build
#   dig @127.0.0.1 -p 8600 web.service.consul SRV
#   curl http://127.0.0.1:8500/v1/health/service/web?passing
#
# The gossip key keeps other containers out of the cluster. Only client-1 opens HTTP and
# DNS, to this machine and to the containers in its network. Every agent keeps what it
# knows in a volume, so that "docker compose restart" loses nothing.
name: consul
x-gossip-key: &gossip-key
  CONSUL_LOCAL_CONFIG: '{"encrypt": "${CONSUL_GOSSIP_KEY:?create a key as the top of compose.yaml shows}"}'
services:
  server-1:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-1", "-bind={{ GetPrivateIP }}", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    environment: *gossip-key
    volumes: ["server-1:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  server-2:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-2", "-bind={{ GetPrivateIP }}", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    environment: *gossip-key
    volumes: ["server-2:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  server-3:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-3", "-bind={{ GetPrivateIP }}", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    environment: *gossip-key
    volumes: ["server-3:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  client-1:
    image: consul:local
    depends_on: [server-1]
    command: ["agent", "-node=client-1", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3", "-hcl=service { name = \"web\" port = 8081 tags = [\"client-1\"] }"]
    environment: *gossip-key
    volumes: ["client-1:/consul/data"]
    restart: unless-stopped
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8600:8600", "127.0.0.1:8600:8600/udp"]
  client-2:
    image: consul:local
    depends_on: [server-1]
    command: ["agent", "-node=client-2", "-bind={{ GetPrivateIP }}", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3", "-hcl=service { name = \"web\" port = 8082 tags = [\"client-2\"] }"]
    environment: *gossip-key
    volumes: ["client-2:/consul/data"]
    restart: unless-stopped
volumes: {server-1: {}, server-2: {}, server-3: {}, client-1: {}, client-2: {}, backups: {}}
