# Three servers and two clients with a service each:
#
#   docker compose up --build
#   dig @127.0.0.1 -p 8600 web.service.consul SRV
#   curl http://127.0.0.1:8500/v1/health/service/web?passing
#
# The ports of this machine are those of client-1. Every agent keeps what it knows
# in a volume, so that "docker compose restart" loses nothing.
name: consul
services:
  server-1:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-1", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    volumes: ["server-1:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  server-2:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-2", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    volumes: ["server-2:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  server-3:
    build: .
    image: consul:local
    command: ["agent", "-server", "-bootstrap-expect=3", "-node=server-3", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3"]
    volumes: ["server-3:/consul/data", "backups:/consul/data-snapshots"]
    restart: unless-stopped
  client-1:
    image: consul:local
    depends_on: [server-1]
    command: ["agent", "-node=client-1", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3", "-hcl=service { name = \"web\" port = 8081 tags = [\"client-1\"] }"]
    volumes: ["client-1:/consul/data"]
    restart: unless-stopped
    ports: ["127.0.0.1:8500:8500", "127.0.0.1:8600:8600", "127.0.0.1:8600:8600/udp"]
  client-2:
    image: consul:local
    depends_on: [server-1]
    command: ["agent", "-node=client-2", "-bind={{ GetPrivateIP }}", "-client=0.0.0.0", "-data-dir=/consul/data", "-retry-join=server-1", "-retry-join=server-2", "-retry-join=server-3", "-hcl=service { name = \"web\" port = 8082 tags = [\"client-2\"] }"]
    volumes: ["client-2:/consul/data"]
    restart: unless-stopped
volumes: {server-1: {}, server-2: {}, server-3: {}, client-1: {}, client-2: {}, backups: {}}
