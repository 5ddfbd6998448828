package ui

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// TestOneMachine follows three failing services from the overview to their machine, and drains it.
func TestOneMachine(t *testing.T) {
	harness.Need(t, "chromium", "chromedriver")
	server := setUp(t, "", "init", "-node=fra-1")
	server.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(server.Dir, "token")))(t)))
	server.awaitLeader("dc1")
	worker := setUp(t, server.command("invite", "-service=api", "-service=mail"), "enroll", "-file=-", "-node=web-frankfurt-01")
	remote := setUp(t, server.command("invite", "-new-datacenter=ams"), "enroll", "-file=-", "-node=ams-1")
	worker.Token, remote.Token = server.Token, server.Token
	worker.awaitLeader("ams")
	for _, name := range []string{"api", "mail", "cache"} {
		worker.put("/v1/agent/service/register", fmt.Sprintf(`{"Name":%q,"Check":{"TCP":"%s:1","Interval":"1s"}}`, name, worker.Addr))
	}
	server.put("/v1/agent/service/register", `{"Name":"cache"}`)
	remote.put("/v1/agent/service/register", `{"Name":"api"}`)
	server.put("/v1/config", `{"Kind":"traffic-policy","Name":"api","Failover":["ams"]}`)

	b, dc1 := newBrowser(t, false, 1280, 860), server.url("/ui/dc1/")
	b.open(dc1 + "overview")
	b.portray("machine-stranger")
	b.open(server.url("/ui/.login"))
	b.write("input[name=token]", server.Token+"\n")
	b.has(".headline .impacts li:nth-child(1)", "mail: no answer")
	b.has(".impacts li:nth-child(2)", "api: answered from ams")
	b.portray("machine-overview")
	b.open(dc1 + "services")
	b.has("tbody tr:nth-child(1)", "mail")
	b.has("tbody tr:nth-child(2) .st.warning", "answered from ams")
	b.portray("machine-services")
	b.open(dc1 + "machines")
	b.follow("web-frankfurt-01")
	b.has(".health .st.critical", "3")
	b.sees("availability zone eu-central-1a")
	b.has("#enrolment", "mail")
	b.follow("Drain this node")
	b.press("Start drain")
	b.has("#drains", "web-frankfurt-01")
	b.has("td .drained", "drained")
	b.click("css selector", "#rights summary")
	b.portray("machine-node")
	b.open(dc1 + "nodes/fra-1")
	b.has("#actions", "Drain this node")
	b.await("no section of drains", `return !document.querySelector('#drains')`)
	b.open(dc1 + "dns?name=api")
	b.sees("has failed over")
	b.portray("machine-dns")
	b.open(dc1 + "changes")
	b.portray("machine-changes")
}
