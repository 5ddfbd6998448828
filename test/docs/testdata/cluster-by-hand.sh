first server-1 10.0.0.1
machine server-2 10.0.0.2
machine server-3 10.0.0.3
machine client-1 10.0.0.11
server 3 server-1,server-2,server-3
client client-1
ready

# "From one server to three" begins with the package's configuration.
machine first 10.0.1.1
machine second 10.0.1.2
machine third 10.0.1.3
cp "$TOP/configs/samples/consul.d/agent.hcl" "$W/agent.hcl"
start first
