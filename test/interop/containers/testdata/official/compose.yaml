# Services in the shapes that public compose files use with Consul's official image. They publish no ports, so that all can run at once.
# Each has the label "expect": the datacenter, the role, and the data directory if there is one.
name: official
x-image: &image
  image: consul:local
x-members: &members
  test: ["CMD", "consul", "members"]
services:
  no-command:
    <<: *image
    labels: {expect: dc1 server /consul/data}
  no-command-with-variables:
    <<: *image
    environment:
      CONSUL_BIND_INTERFACE: eth0
      CONSUL_CLIENT_INTERFACE: eth0
      CONSUL_LOCAL_CONFIG: '{"datacenter": "east"}'
    labels: {expect: east server /consul/data}
  dev:
    <<: *image
    command: agent -dev -client 0.0.0.0 -log-level warn
    healthcheck: {test: ["CMD", "consul", "info"]}
    labels: {expect: dc1 server}
  dev-as-server:
    <<: *image
    command: agent -server -ui -client=0.0.0.0 -bind=0.0.0.0 -bootstrap-expect=1 -dev
    labels: {expect: dc1 server}
  dev-with-directory:
    <<: *image
    command: ["agent", "-dev", "-client=0.0.0.0", "-ui", "-config-dir=/consul/config"]
    volumes: ["./config:/consul/config:ro"]
    healthcheck: *members
    labels: {expect: mounted server}
  single-server:
    <<: *image
    command: agent -server -bootstrap-expect=1 -ui -client=0.0.0.0
    volumes: ["single:/consul/data"]
    labels: {expect: dc1 server /consul/data}
  flags-only:
    <<: *image
    command: -server -bootstrap -rejoin
    hostname: registry
    labels: {expect: dc1 server /consul/data}
  leading-consul:
    <<: *image
    command: ["consul", "agent", "-server", "-bootstrap-expect=1", "-ui", "-client=0.0.0.0", "-bind=0.0.0.0"]
    environment: [CONSUL_BIND_INTERFACE=eth0, CONSUL_CLIENT_INTERFACE=eth0]
    volumes: ["leading:/consul/data", "./config:/consul/config:ro"]
    healthcheck: *members
    labels: {expect: mounted server /consul/data}
  file-named-again:
    <<: *image
    command: >
      consul agent -server -bootstrap-expect=1 -bind=0.0.0.0
      -client=0.0.0.0 -config-file=/consul/config/consul.hcl
    volumes: ["./config/consul.hcl:/consul/config/consul.hcl"]
    labels: {expect: mounted server /consul/data}
  explicit-directories:
    <<: *image
    command: agent -server -bootstrap-expect=1 -datacenter=flag -data-dir=/consul/data -config-dir=/consul/config -client=0.0.0.0
    volumes: ["explicit:/consul/data", "explicit-config:/consul/config"]
    labels: {expect: flag server /consul/data}
  file-only:
    <<: *image
    command: agent
    volumes: ["./standalone/server.json:/consul/config/server.json:ro"]
    labels: {expect: file server /consul/data/own}
  interfaces:
    <<: *image
    command: agent -server -bootstrap-expect=1
    environment:
      - CONSUL_LOCAL_CONFIG={"datacenter":"us_east2","server":true}
      - CONSUL_BIND_INTERFACE=eth0
      - CONSUL_CLIENT_INTERFACE=eth0
    labels: {expect: us_east2 server /consul/data}
  default-deny:
    <<: *image
    command: agent -server -bootstrap-expect=1 -client=0.0.0.0 -ui -bind=127.0.0.1
    environment:
      CONSUL_LOCAL_CONFIG: >
        {"acl": {"enabled": true, "default_policy": "deny", "enable_token_persistence": true,
        "tokens": {"master": "admin", "agent": "admin"}}}
      CONSUL_HTTP_TOKEN: admin
    labels: {expect: dc1 server /consul/data}
  encrypted:
    <<: *image
    command: agent -server -bootstrap -client=0.0.0.0 -data-dir=/consul/data
    environment: ['CONSUL_LOCAL_CONFIG={"encrypt":"MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="}']
    labels: {expect: dc1 server /consul/data}
  data-in-tmp:
    <<: *image
    command: agent -server -bootstrap-expect 1 -data-dir /tmp/consul
    user: consul
    labels: {expect: dc1 server /tmp/consul}
  root:
    <<: *image
    command: agent -server -ui -data-dir /opt/consul -datacenter lab -bootstrap
    user: root
    volumes: ["./of-root:/opt/consul"]
    labels: {expect: lab server /opt/consul}
  own-user:
    <<: *image
    entrypoint: consul
    command: agent -server -bootstrap -config-dir=/consul/config
    user: "1000:1000"
    volumes: ["./config:/consul/config:ro", "./of-1000:/consul/data"]
    labels: {expect: mounted server /consul/data}
  own-entrypoint:
    <<: *image
    entrypoint: consul agent -config-dir=/consul/config
    volumes: ["./standalone:/consul/config:ro"]
    read_only: true
    labels: {expect: file server /consul/data/own}
  first:
    <<: *image
    command: agent --server=true --bootstrap-expect=2 --client=0.0.0.0 -ui
    environment: {CONSUL_BIND_INTERFACE: eth0}
    labels: {expect: dc1 server /consul/data}
  second:
    <<: *image
    command: agent --server=true --client=0.0.0.0 --bootstrap-expect=2 --join first
    depends_on: [first]
    environment: {CONSUL_BIND_INTERFACE: eth0}
    labels: {expect: dc1 server /consul/data}
  client:
    <<: *image
    command: ["agent", "-node=worker", "-retry-join=first", "-client=127.0.0.1"]
    depends_on: [first]
    environment: ['CONSUL_LOCAL_CONFIG={"leave_on_terminate": true}']
    labels: {expect: dc1 client /consul/data}
  client-flags-only:
    <<: *image
    command: ["-retry-join", "second"]
    depends_on: [second]
    environment: {CONSUL_BIND_INTERFACE: eth0, CONSUL_CLIENT_INTERFACE: eth0}
    labels: {expect: dc1 client /consul/data}

  # The official image changes the owner of this mount. This image cannot, and prints the command.
  foreign-mount:
    <<: *image
    command: agent -server -bootstrap-expect=1
    volumes: ["./foreign:/consul/data"]
volumes: {single: {}, leading: {}, explicit: {}, explicit-config: {}}
