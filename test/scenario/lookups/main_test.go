package lookups_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/config"
	"consul.internal/cmd/consul/dns"
	"consul.internal/cmd/consul/drain"
	"consul.internal/cmd/consul/explain"
	"consul.internal/cmd/consul/history"
	"consul.internal/cmd/consul/lookups"
	"consul.internal/cmd/consul/query"
	"consul.internal/cmd/consul/services"
	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// operator types commands on one machine.
type operator struct {
	*lab.Cluster
	at, token string
}

// run checks the exit code of a command and parts of its output. A text that begins with "!" must be absent.
func (o operator) run(line string, exit int, texts ...string) {
	o.T.Helper()
	all := command.Join(config.Commands(), dns.Commands(), drain.Commands(), explain.Commands(), history.Commands(), lookups.Commands(),
		query.Commands(), services.Commands())
	lab.Operator{Cluster: o.Cluster, Commands: all, Token: o.token}.Run(o.at, line, exit, texts...)
}

// who runs "consul lookups" for a period that all agents of withSites have recorded.
func (o operator) who(arguments string, exit int, texts ...string) {
	o.T.Helper()
	o.run("lookups -since=1m "+arguments, exit, texts...)
}

// row returns the beginning of a row for the agent with a key.
func (o operator) row(key, rest string) string {
	return fmt.Sprint(o.Nodes[key].Name, " ", o.Nodes[key].Datacenter(), " ", rest)
}

func (o operator) send(at, request string) {
	o.T.Helper()
	lab.Operator{Cluster: o.Cluster, Token: o.token}.Send(at, request)
}

// place registers services on the node w1.
func (o operator) place(at, services string) {
	o.T.Helper()
	for service := range strings.FieldsSeq(services) {
		o.send(at, fmt.Sprintf(`PUT /v1/catalog/register {"Node":"w1","Address":"10.9.0.1","Service":{"Service":%q}}`, service))
	}
}

func (o operator) setRecords(records ...string) {
	o.T.Helper()
	for _, record := range records {
		o.run("dns record set "+record, 0)
	}
	time.Sleep(5 * time.Second)
}

func (o operator) ask(at, names string) {
	o.T.Helper()
	for name := range strings.FieldsSeq(names) {
		o.Nodes[at].Ask(name)
	}
}

// withSites runs test in a federation that has recorded for two minutes. It has the service db in dc1, and the zone corp.example.
func withSites(t *testing.T, keys, hcl string, test func(*lab.Sites, operator)) {
	t.Parallel()
	lab.WithSites(t, keys, func(string) string { return `primary_datacenter = "dc1" ` + hcl }, func(s *lab.Sites) {
		o := operator{s.Cluster, "1s1", s.Token}
		o.place("1s1", "db")
		o.run("dns zone create corp.example", 0)
		time.Sleep(2 * time.Minute)
		test(s, o)
	})
}
