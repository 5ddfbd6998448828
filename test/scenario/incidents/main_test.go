package incidents_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/config"
	"consul.internal/cmd/consul/dns"
	"consul.internal/cmd/consul/doctor"
	"consul.internal/cmd/consul/drain"
	"consul.internal/cmd/consul/federation"
	"consul.internal/cmd/consul/history"
	"consul.internal/cmd/consul/status"
	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// team operates a federation.
type team struct {
	*lab.Sites
	op lab.Operator
}

func open(string) string   { return `primary_datacenter = "dc1"` }
func closed(string) string { return lab.Denying(lab.RootToken, true) }

func teamOf(s *lab.Sites) team {
	all := command.Join(config.Commands(), dns.Commands(), doctor.Commands(), drain.Commands(), federation.Commands(), history.Commands(),
		status.Commands())
	return team{s, lab.Operator{Cluster: s.Cluster, Commands: all, Token: s.Token}}
}

func withTeam(t *testing.T, keys string, hcl func(string) string, test func(team)) {
	t.Parallel()
	lab.WithSites(t, keys, hcl, func(s *lab.Sites) { test(teamOf(s)) })
}

func (o team) with(token string) team {
	o.op.Token = token
	return o
}

// register registers a passing instance at an agent. Its check has the ID of the service.
func (o team) register(at, service, addr string, tags ...string) {
	o.T.Helper()
	o.op.Send(at, fmt.Sprintf(`PUT /v1/agent/service/register {"Name":%q,"Address":%q,"Port":5432,"Tags":%s,
		"Check":{"CheckID":%[1]q,"TTL":"240h","Status":"passing"}}`, service, addr, strings.ReplaceAll(fmt.Sprintf("%q", tags), " ", ",")))
}

// set gives a check the status pass, warn or fail, and lets some time go by.
func (o team) set(at, status, check string, then time.Duration) {
	o.T.Helper()
	o.op.Send(at, "PUT /v1/agent/check/"+status+"/"+check+"?note=pool+exhausted")
	time.Sleep(then)
}

func (o team) policy(name, fields string) {
	o.T.Helper()
	o.op.Send("1s1", fmt.Sprintf(`PUT /v1/config {"Kind":"traffic-policy","Name":%q,%s}`, name, fields))
}

// series returns an agent's series that begin with a text.
func (o team) series(at, prefix string) []string {
	o.T.Helper()
	lines := strings.Split(o.op.Send(at, "GET /v1/agent/metrics?format=prometheus"), "\n")
	return slices.DeleteFunc(lines, func(line string) bool { return !strings.HasPrefix(line, prefix) })
}

func (o team) wantSeries(at, prefix string, want ...string) {
	o.T.Helper()
	got := o.series(at, prefix)
	for i := range got {
		got[i] = strings.TrimPrefix(got[i], prefix)
	}
	if !slices.Equal(got, want) {
		o.T.Errorf("%s has %s%q, want %q", at, prefix, got, want)
	}
}

// keepAsking asks for names below "consul" every five seconds.
func (o team) keepAsking(period time.Duration, at, names string) {
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(5 * time.Second) {
		for name := range strings.FieldsSeq(names) {
			o.Nodes[at].Ask(name)
		}
	}
}
