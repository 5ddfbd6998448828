package ui

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// consul runs a command with the given standard input, and returns its standard output.
func consul(t *testing.T, input string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), harness.Binary(t), args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("consul %q: %v: %s", args, err, &stderr)
	}
	return string(out)
}

// command runs a command against the agent.
func (a *agent) command(name string, args ...string) string {
	a.t.Helper()
	return consul(a.t, "", append([]string{name, "-http-addr=" + a.url(""), "-token=" + a.Token}, args...)...)
}

// setUp runs "consul init" or "consul enroll", and starts the agent.
func setUp(t *testing.T, input string, args ...string) *agent {
	t.Helper()
	a := &agent{harness.Agent{Addr: harness.Loopback(t), Dir: filepath.Join(t.TempDir(), "agent")}, t}
	consul(t, input, append(args, "-dir="+a.Dir, "-bind="+a.Addr)...)
	harness.Write(t, filepath.Join(a.Dir, "config", "test.hcl"), `locality { region = "eu-central-1" zone = "eu-central-1a" }`)
	a.Start(t, "-config-dir=config")
	a.AwaitLeader(t)
	return a
}

// enrolledFederation starts a server and a client agent in dc1 and a server in dc2, with names as long as real ones. It
// returns the first server.
func enrolledFederation(t *testing.T) *agent {
	harness.Need(t, "chromium", "chromedriver")
	server := setUp(t, "", "init", "-node=consul-server-frankfurt-01")
	server.Token = strings.TrimSpace(string(harness.Good(os.ReadFile(filepath.Join(server.Dir, "token")))(t)))
	server.awaitLeader("dc1")
	worker := setUp(t, server.command("invite", "-service=web"), "enroll", "-file=-", "-node=worker")
	remote := setUp(t, server.command("invite", "-new-datacenter=dc2"), "enroll", "-file=-", "-node=consul-server-amsterdam-01")
	worker.Token, remote.Token = server.Token, server.Token
	worker.awaitLeader("dc2")
	services([]*agent{3: worker, 4: remote})
	server.command("invite", "-branch=shop-12")
	worker.put("/v1/agent/service/register", `{"Name":"mail","Port":25,"Check":{"TTL":"1h"}}`)
	worker.put("/v1/connect/intentions/exact?source=web&destination=db", `{"Action":"allow"}`)
	worker.put("/v1/kv/app/leader?acquire="+worker.create(http.MethodPut, "/v1/session/create", `{"Name":"scheduler"}`).ID, "worker")
	worker.put("/v1/acl/role", `{"Name":"operators","Policies":[{"Name":"global-management"}]}`)
	worker.Token = worker.create(http.MethodPut, "/v1/acl/token",
		`{"Description":"Duty engineer, on call for the platform team in this week","Roles":[{"Name":"operators"}]}`).SecretID
	worker.put("/v1/drain", `{"Zone":"eu-central-1b","For":"2h","Reason":"new switches"}`)
	worker.put("/v1/dns/zones/corp.example", `{}`)
	for _, name := range []string{"git", "printer"} {
		worker.put("/v1/dns/zones/corp.example/records",
			fmt.Sprintf(`{"Changes":[{"Verb":"set","Name":"%s.corp.example","Type":"A","Data":["10.0.0.9"]}]}`, name))
	}
	return server
}

// linksByKind is a script that returns the page's links into dc1, each with its kind. Links are of one kind if they differ only
// in the names of objects, in the values of parameters, or in how they sort and filter a list.
const linksByKind = `
return [...document.querySelectorAll('a[href]')].map((a) => new URL(a.getAttribute('href'), location))
  .filter((u) => u.origin === location.origin && u.pathname.startsWith('/ui/dc1/'))
  .filter((u) => !['sort', 'q', 'tag', 'state', 'download'].some((name) => u.searchParams.has(name)))
  .map((u) => {
    const parts = u.pathname.split('/').slice(3);
    const tab = { acls: 1, services: 2 }[parts[0]];
    const path = parts.map((part, i) => (i === 0 || i === tab ? part : '*')).join('/');
    const query = [...u.searchParams].map(([name, value]) => (['tab', 'new'].includes(name) ? name + '=' + value : name));
    return { Kind: path + '?' + [...new Set(query)].sort(), URL: u.origin + u.pathname + u.search };
  });`

// TestEnrolled uses the web UI of a federation that "consul init" and "consul enroll" have set up.
func TestEnrolled(t *testing.T) {
	server := enrolledFederation(t)
	b, dc1 := newBrowser(t, false, 1280, 860), server.url("/ui/dc1/")
	b.login(server.url("/ui/"), server.Token)

	b.step("no page is wider than a phone", func(t *testing.T) {
		const phone = 390
		b.resize(phone, 800)
		defer b.resize(1280, 860)
		seen := map[string]bool{}
		queue := []string{server.url("/ui/.login"), dc1 + "search?q=machine", dc1 + "changes?q=worker", server.url("/ui/dc2/changes")}
		for _, p := range pages(server.url("/ui/")) {
			queue = append(queue, p.path)
		}
		for i := 0; i < len(queue); i++ {
			b.open(queue[i])
			b.lacks(".problem")
			var width int
			b.run(`for (const e of document.querySelectorAll('main details')) e.open = true; return document.documentElement.scrollWidth`, &width)
			if width > phone {
				t.Errorf("%s is %d pixels wide, want %d", queue[i], width, phone)
			}
			var links []struct{ Kind, URL string }
			b.run(linksByKind, &links)
			for _, l := range links {
				if !seen[l.Kind] {
					seen[l.Kind], queue = true, append(queue, l.URL)
				}
			}
		}
		for _, kind := range []string{"changes?", "changes/*?undo", "machines/*?", "acls/tokens/*?edit", "zones/*?"} {
			if !seen[kind] {
				t.Errorf("no link led to a page of the kind %s", kind)
			}
		}
		t.Logf("measured %d pages", len(queue))
	})
	b.step("the header and an unnamed check read well", func(*testing.T) {
		b.open(dc1 + "overview")
		b.has(".agent", "Agent consul-server-frankfurt-01")
		b.has("#causes h3", "Check of mail")
		b.portray("enrolled-overview")
	})
	const noMachineToken = `return ![...document.querySelectorAll('td.first')].some(e => e.textContent.includes('token of the enrolled machine'))`
	b.step("the tokens of machines are folded", func(*testing.T) {
		b.open(dc1 + "acls/tokens")
		b.has("td.first", "Duty engineer")
		b.await("no token of a machine", noMachineToken)
		b.portray("enrolled-tokens")
		b.click("css selector", "main a[href*='machines=show']")
		b.has("td.first", "Agent token of the enrolled machine worker")
		for _, page := range []string{"dc1/changes", "dc1/changes?kind=token", "dc2/changes", "dc2/acls/tokens"} {
			b.open(server.url("/ui/" + page))
			b.has("td.first", "Duty engineer")
			b.await("no token of a machine", noMachineToken)
		}
	})
	b.step("a record is undone from its row", func(*testing.T) {
		b.open(dc1 + "changes")
		b.has("td.first", "check of mail on worker")
		b.resize(390, 1100)
		b.shoot("enrolled-changes-phone")
		b.portray("enrolled-changes")
		b.await("more room for the object than for the token",
			`const width = (css) => document.querySelector(css).offsetWidth; return width('td.first') > width('[data-label=Token]')`)
		b.click("xpath", "//tr[td[1]//a[contains(., 'printer.corp.example')]]//a[.='Undo']")
		b.press("Undo this change")
		b.has("tr", "deleted (an undo)")
	})
}
