//go:build interop

package machines

import "testing"

// reportFailedReloads checks "systemctl reload" and the commands that serve as gates, from the middle of an upgrade on.
func reportFailedReloads(t *testing.T) {
	s := siteOfKind(t, "plain", formerPackage)
	s.client.run("consul enroll -file=/root/invitation")
	const path, reload = "/etc/consul.d/extra.hcl", "systemctl reload consul"
	save := func(text, mode string) { s.client.run(file(path, text) + "chmod " + mode + " " + path) }
	gates := func(fault string) {
		t.Helper()
		s.says("consul doctor", min(len(fault), 1), fault)
		s.says("consul status", 2*min(len(fault), 1), fault)
	}

	s.step("reload the former agent with the present unit")
	s.client.run("dpkg --unpack " + presentPackage + "; systemctl daemon-reload")
	s.says("cmp /usr/bin/consul /proc/$(systemctl show -P MainPID consul)/exe", 1, "differ")
	save(`node_meta { rack = "a" }`, "600")
	s.fails(reload, 1)
	s.client.run("chmod 644 " + path + "; " + reload)
	s.says("consul catalog nodes -node-meta=rack=a", 0, "client")
	s.client.run("dpkg --configure consul")
	gates("")

	s.step("save a file that the agent cannot read")
	save(`node_meta { rack = "b" }`, "600")
	s.fails(reload, 1)
	s.says("journalctl -u consul -n 10", 0, "extra.hcl: permission denied")
	s.says("consul validate /etc/consul.d", 1, "consul cannot read "+path)
	gates("would not start again")
	s.client.run("chgrp consul " + path + "; chmod g+r " + path + "; consul validate /etc/consul.d")
	gates("the last reload failed")
	s.client.run(reload)
	gates("")

	s.step("change a key that needs a restart")
	save(`retry_interval = "7s"`, "644")
	s.client.run(reload)
	gates("only at a restart")
	s.client.run("systemctl restart consul")
	gates("")

	s.step("disable the unit")
	s.client.run("systemctl disable consul")
	gates("after a reboot")
	s.client.run("systemctl enable consul")

	s.step("change the unit's command line")
	const dropIn = "/etc/systemd/system/consul.service.d/a.conf"
	s.client.run(file(dropIn, "[Service]", "ExecStart=",
		"ExecStart=/usr/bin/consul agent -config-dir=/etc/consul.d -config-dir=/etc/nope -data-dir=/var/lib/consul"))
	gates("systemctl daemon-reload")
	s.client.run("systemctl daemon-reload")
	gates("/etc/nope")
	s.client.run("rm " + dropIn + "; systemctl daemon-reload")
	gates("")

	s.step("name files outside the sandbox")
	for _, log := range []string{"/home/alice/c.log", "/var/log/consul.log", "/var/log/consul/sub/c.log"} {
		s.client.run("install -d /var/log/consul/sub")
		save(`log_file = "`+log+`"`, "644")
		s.says("consul validate /etc/consul.d", 1, "would not start")
		gates("would not start again: log_file")
	}
	s.client.run("chown consul /var/log/consul/sub; consul validate /etc/consul.d; systemctl restart consul")
	gates("")
	s.client.run("chown -R root /var/log/consul/sub")
	gates("would not start again: log_file")
	s.client.run("install -m 644 /dev/null /home/alice/a.hcl; ln -sf /home/alice/a.hcl " + path)
	s.says("consul validate /etc/consul.d", 1, "hides /home/alice/a.hcl")
	s.client.run("rm " + path)

	s.step("move the HTTP port")
	save("ports { http = 8555 }", "644")
	s.client.run("touch /etc/consul.d/consul.env; systemctl restart consul")
	gates("")
	s.says("consul doctor 2>&1 | grep -e 'no token' -e consul.env", 1, "")
	s.client.run("consul maint -enable")
	s.says("SUDO_USER=alice consul status || true", 0, "sudo consul maint -disable")
	s.client.run("consul maint -http-addr=localhost:8555 -disable; rm " + path + "; systemctl restart consul")
	gates("")

	s.step("forget sudo")
	s.says("su - alice -c 'consul doctor'", 1, "run: sudo consul doctor")
	s.says("su - alice -c 'consul validate /etc/consul.d'", 1, "with sudo")
	s.says("su - alice -c 'consul catalog services'", 0, "with sudo")

	s.step("reload without a server")
	s.server.run("systemctl stop consul")
	s.client.run(reload)
	save(`retry_intreval = "7s"`, "644")
	s.fails(reload, 1)
	s.client.run("systemctl is-active consul")

	s.step("reload an instance of the template")
	s.client.run("install -d -g consul /etc/consul@b.d\n" +
		file("/etc/consul@b.d/a.hcl", `bind_addr = "127.0.0.1"`, "ports { http = -1, dns = 18600, serf_lan = 18301 }") +
		"chmod 644 /etc/consul@b.d/a.hcl; systemctl start consul@b; systemctl reload consul@b; chmod 600 /etc/consul@b.d/a.hcl")
	s.fails("systemctl reload consul@b", 1)
}
