package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"consul.internal/test/harness"
	"github.com/miekg/dns"
)

// writeOldAgent writes the directories of an agent of Consul with the services svc0 to svc9, whose
// checks ask target. Two are in files; svc9 is in maintenance.
func writeOldAgent(t *testing.T, dir, target string) {
	writeText(t, dir+"/etc/consul.hcl", fmt.Sprintf(`node_name = "web-1", data_dir = %q, bind_addr = "127.0.0.1", start_join = ["127.0.0.1:1"]
		acl { enable_token_persistence = true }
		service { name = "svc0", port = 8000, tags = ["v1"], check { tcp = %q, interval = "1s" } }
		service { name = "svc1", port = 8001, tags = ["v1"], check { tcp = %[2]q, interval = "1s" } }`, dir+"/data", target))
	writeText(t, dir+"/etc/ttl.json", "\uFEFF"+`{"dns_config": {"node_ttl": "5s"}}`)
	writeText(t, dir+"/etc/consul.env", "")
	writeText(t, dir+"/data/node-id", "7e1f2c3a-0000-4000-8000-000000000001")
	writeText(t, dir+"/data/acl-tokens.json", `{"agent_master":"s3cret"}`)
	for i := 2; i < 10; i++ {
		writeText(t, fmt.Sprint(dir, "/data/services/", i), fmt.Sprintf(`{"Token":"","Service":{"ID":"svc%d","Service":"svc%[1]d","Tags":["v1"],"Address":"","Meta":null,"Port":800%[1]d,
			"Weights":{"Passing":1,"Warning":1},"EnableTagOverride":false,"Proxy":{"Mode":"","MeshGateway":{},"Expose":{}},"Connect":{},"PeerName":"","CreateIndex":0,"ModifyIndex":0},"Source":"remote"}`, i))
		kind := []string{`"TTL":3600000000000`, `"TCP":"` + target + `","Interval":1000000000`,
			`"HTTP":"http://` + target + `/v1/status/leader","Interval":1000000000`}[i%3]
		writeText(t, fmt.Sprint(dir, "/data/checks/", i), fmt.Sprintf(`{"Check":{"Node":"web-1","CheckID":"service:svc%d","Name":"check","Status":"critical","ServiceID":"svc%[1]d","Definition":{}},
			"ChkType":{"CheckID":"","Name":"","Status":"","ScriptArgs":null,"H2PingUseTLS":false,"Header":null,"ProxyHTTP":"","OutputMaxSize":4096,%s},"Token":"","Source":"remote"}`, i, kind))
		if i%3 == 0 {
			writeText(t, fmt.Sprint(dir, "/data/checks/state/", i),
				fmt.Sprintf(`{"CheckID":"service:svc%d","Output":"","Status":"passing","Expires":%d}`, i, time.Now().Unix()+3600))
		}
	}
	writeText(t, dir+"/data/checks/m",
		`{"Check":{"CheckID":"_service_maintenance:svc9","Name":"Service Maintenance Mode","Notes":"repair","ServiceID":"svc9"},"ChkType":null}`)
}

// contentOf returns the names and texts of all files below dir.
func contentOf(dir string) (all string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		text, _ := os.ReadFile(path)
		all += path + string(text)
		return nil
	})
	return all
}

// TestMigrateAgent converts a machine, which then finds its server through a cloud provider.
func TestMigrateAgent(t *testing.T) {
	server, _ := startDev(t, "")
	server.state()
	old, next, p := t.TempDir(), t.TempDir(), freePorts(t, 3)
	for _, arg := range server.cmd.Args {
		if port, ok := strings.CutPrefix(arg, "-serf-lan-port="); ok {
			if err := os.WriteFile(next+"/consul-discover", []byte("#!/bin/sh\necho 127.0.0.1:"+port), 0o700); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Setenv("PATH", next)
	writeOldAgent(t, old, server.addr)
	before := contentOf(old)
	writeText(t, next+"/ports.hcl", fmt.Sprintf("ports { http = %s, dns = %s, serf_lan = %s }", p[0], p[1], p[2]))
	args := []string{"migrate", "agent", "-config-dir=" + old + "/etc", "-with=" + next + "/ports.hcl",
		"-retry-join=provider=mock token=s3cret", "-new-config-dir=" + next + "/etc", "-new-data-dir=" + next + "/data"}
	for _, more := range []string{"-dry-run", "-dry-run=false"} {
		code, out, errs := execute(t, append(args, more)...)
		if code != 0 || !strings.Contains(strings.Join(strings.Fields(out), " "), "from files 2 2 from the API 8 9") || strings.Contains(out, "s3cret") {
			t.Fatalf("exit %d: %s%s", code, out, errs)
		}
	}
	if code, _, errs := execute(t, args...); code != 1 || !strings.Contains(errs, "is not empty") {
		t.Errorf("a second run: exit %d: %s", code, errs)
	}
	if config := contentOf(next + "/etc"); contentOf(old) != before ||
		strings.Contains(config, `127.0.0.1:1"`) || !strings.Contains(config, `"agent_recovery": "s3cret"`) {
		t.Errorf("the old files have changed, or the new ones are wrong: %s", config)
	}
	agent := startChild(t, "agent", "-config-dir="+next+"/etc")
	agent.state()
	found := func(i int) bool {
		r, err := dns.Exchange(new(dns.Msg).SetQuestion(fmt.Sprintf("v1.svc%d.service.consul.", i), dns.TypeSRV), "127.0.0.1:"+p[1])
		return err == nil && len(r.Answer) == 1 && strings.HasSuffix(r.Answer[0].String(), fmt.Sprintf("800%d web-1.node.dc1.consul.", i))
	}
	for i := range 9 {
		harness.Await(t, fmt.Sprint("svc", i, " is in DNS"), func() bool { return found(i) })
	}
	if found(9) || !strings.Contains(server.get("/v1/catalog/node/web-1"), "7e1f2c3a") || strings.Contains(agent.stdout.String(), "s3cret") {
		t.Error("the maintenance or the node ID is lost, or the log has a secret")
	}
	execute(t, "maint", "-http-addr=127.0.0.1:"+p[0], "-disable", "-service=svc9")
	harness.Await(t, "svc9 is in DNS", func() bool { return found(9) })
}

func TestMigrateAgentBadInput(t *testing.T) {
	for _, c := range []struct {
		file, text, want string
		code             int
	}{
		{"data/services/2", `{"Serv`, `its service "svc2" is not registered`, 2},
		{"data/checks/2", `{"Check":{"CheckID":"c","ServiceID":"svc2"},"ChkType":{"Script":"true","Interval":1000000000}}`,
			`check "c" stays critical: Scripts are disabled`, 2},
		{"etc/z.hcl", "\nlog_levle = 1", "/etc/z.hcl:2:1", 1},
		{"etc/z.hcl", `data_dir = "/no/such"`, "could not read the old data directory", 1},
		{"etc/z.json", `{"server":true,"bootstrap_expect":3,"encrypt":"x"}`, "the old agent is a server", 0},
	} {
		dir := t.TempDir()
		writeOldAgent(t, dir, "127.0.0.1:1")
		writeText(t, filepath.Join(dir, c.file), c.text)
		code, out, errs := execute(t, "migrate", "agent", "-config-dir="+dir+"/etc",
			"-retry-join=127.0.0.1:2", "-new-config-dir="+dir+"/new/etc", "-new-data-dir="+dir+"/new/data")
		if _, missing := os.Stat(dir + "/new"); code != c.code || !strings.Contains(out+errs, c.want) || (missing != nil) != (code == 1) {
			t.Errorf("%s: exit %d: %s%s", c.text, code, out, errs)
		}
	}
}
