package remedies_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/federation"
	"consul.internal/cmd/consul/machines"
	"consul.internal/cmd/consul/members"
	operatorcmd "consul.internal/cmd/consul/operator"
	"consul.internal/cmd/consul/snapshot"
	"consul.internal/cmd/consul/status"
	"consul.internal/cmd/consul/tls"
	"consul.internal/httpapi/situation"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
	"consul.internal/test/lab"
)

// patience is how long an operator waits for the status to change.
const patience = 3 * time.Minute

// operator types commands on the machines of a cluster in fake time.
type operator struct {
	*lab.Cluster
	*record
	token string
}

// withFleet runs test in the enrolled datacenter fra, when fra1 and the given servers vote.
func withFleet(t *testing.T, r *record, servers string, test func(*lab.Fleet, *operator)) {
	lab.WithFleet(t, func(f *lab.Fleet) {
		o := &operator{f.Cluster, r, f.Root}
		addServers(f, o, strings.Fields(servers)...)
		test(f, o)
	})
}

func addServers(f *lab.Fleet, o *operator, keys ...string) {
	for _, key := range keys {
		f.Enrol(key, trust.Server, "fra")
	}
	o.await("fra1", "healthy voters", func(r *situation.Report) bool {
		return r.State == situation.Healthy && r.Servers.Voters == 1+len(keys)
	})
}

// withSites runs test in a federation that is not enrolled.
func withSites(t *testing.T, r *record, keys string, test func(*lab.Sites, *operator)) {
	hcl := func(key string) string {
		tokens := fmt.Sprintf("agent = %q, dns = %[1]q, replication = %[1]q", lab.RootToken)
		if key[0] == '1' {
			tokens += fmt.Sprintf(", initial_management = %q", lab.RootToken)
		}
		return `primary_datacenter = "dc1"
			acl { enabled = true, default_policy = "deny", enable_token_replication = true, tokens { ` + tokens + ` } }`
	}
	lab.WithSites(t, keys, hcl, func(s *lab.Sites) {
		test(s, &operator{s.Cluster, r, s.Token})
	})
}

// try runs a consul command on a machine, and answers its questions with yes. The scenarios use no names that need quotes.
func (o *operator) try(at, line string) (exit int, output string) {
	set := command.Join(
		federation.Commands(), machines.Commands(), members.Commands(), operatorcmd.Commands(), snapshot.Commands(), status.Commands(),
		tls.Commands())
	n, token := o.Nodes[at], o.token
	line, sudo := strings.CutPrefix(line, "sudo ")
	if sudo { // root has this token on every enrolled machine
		token = n.Identity().Secrets().ReadOnly
	}
	words, name := strings.Fields(line)[1:], 1
	for i := range words {
		if set[strings.Join(words[:i+1], " ")] != nil {
			name = i + 1
		}
	}
	var out bytes.Buffer
	app := &command.App{In: strings.NewReader("yes\n"), Out: &out, Err: &out, Transport: n.Transport()}
	exit = set.Run(app, "", slices.Insert(words, name, "-http-addr="+lab.URL, "-token="+token))
	return exit, out.String()
}

// run executes a command on a machine once. The command must succeed.
func (o *operator) run(at, line string) {
	o.T.Helper()
	if file, removes := strings.CutPrefix(line, "sudo rm "); removes {
		o.Must(os.Remove(file))
		return
	}
	switch line {
	case startAgent:
		o.Up(at)
		return
	case restartAgent:
		o.Must(o.Stop(o.Nodes[at]), o.Start(o.Nodes[at]))
		return
	}
	exit, output := o.try(at, line)
	o.T.Logf("%s$ %s\n%s", at, line, output)
	if exit != 0 {
		o.T.Fatalf("%q at %s exits with %d, want 0", line, at, exit)
	}
}

func (o *operator) status(at string) string {
	_, text := o.try(at, "consul status")
	return text
}

// await repeats "consul status" at a machine until ok accepts the report.
func (o *operator) await(at, what string, ok func(*situation.Report) bool) {
	o.T.Helper()
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(2 * time.Second) {
		_, output := o.try(at, "consul status -format=json")
		if r := new(situation.Report); json.NewDecoder(strings.NewReader(output)).Decode(r) == nil && ok(r) {
			return
		}
	}
	o.T.Fatalf("waited %s for %s at %s, but the status is:\n%s", patience, what, at, o.status(at))
}

// sees waits until the status at a machine prints a problem with the given texts, and returns its advice.
func (o *operator) sees(at string, code condition.Code, texts ...string) advice {
	o.T.Helper()
	a, printed := advice{t: o.T}, ""
	o.await(at, string(code), func(r *situation.Report) bool {
		for _, f := range r.Causes() {
			if f.Code == code && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(f.Text, text) }) {
				a.text, printed = f.Next, o.status(at)
				return strings.Contains(printed, "-> "+a.text+"\n")
			}
		}
		return false
	})
	o.T.Logf("%s$ consul status\n%s", at, printed)
	o.see(code)
	return a
}

// seesEnd waits until the status at a machine lacks the problems. It must also be healthy, so that no worse problem hides them.
func (o *operator) seesEnd(at string, codes ...condition.Code) {
	o.T.Helper()
	o.await(at, "the effect of the remedy", func(r *situation.Report) bool {
		return r.State == situation.Healthy && !has(r, codes...)
	})
	for _, code := range codes {
		o.end(code)
	}
}

func has(r *situation.Report, codes ...condition.Code) bool {
	return slices.ContainsFunc(r.Findings, func(f situation.Finding) bool { return slices.Contains(codes, f.Code) })
}

// erase stops agents, and deletes their data directories.
func (o *operator) erase(keys ...string) {
	for _, key := range keys {
		o.Must(o.Stop(o.Nodes[key]), os.RemoveAll(o.Nodes[key].Dir()))
	}
}

// takeImage copies the disk of an enrolled server. putBack restarts the server from that copy.
func (o *operator) takeImage(key string) (putBack func()) {
	n, image := o.Nodes[key], o.T.TempDir()
	data, identity := filepath.Join(image, "data"), filepath.Join(image, "identity")
	o.Must(o.Stop(n), lab.CopyDisk(n.Dir(), data), lab.CopyDisk(n.IdentityDir(), identity), o.Start(n))
	return func() {
		o.erase(key)
		o.Must(os.RemoveAll(n.IdentityDir()), os.Rename(data, n.Dir()), os.Rename(identity, n.IdentityDir()), o.Start(n))
	}
}

// saveSnapshot returns the command that restores the present state of a machine's datacenter.
func (o *operator) saveSnapshot(at string) (restore string) {
	file := filepath.Join(o.T.TempDir(), "saved.snap")
	o.run(at, "consul snapshot save "+file)
	return "consul snapshot restore -backup=" + file + ".backup " + file
}

// withAddress replaces the word ADDRESS in a command with the address of a machine.
func (o *operator) withAddress(line, key string) string {
	return strings.Replace(line, "ADDRESS", o.Nodes[key].IP, 1)
}
