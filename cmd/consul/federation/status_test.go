package federation

import (
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestStatus(t *testing.T) {
	const (
		own      = `{"Server":"s1","Datacenter":"dc1","Primary":"dc1","Datacenters":[{"Datacenter":"dc1","Path":"local","Primary":"dc1",`
		healthy  = own + `"State":"ok","NamesAge":0}]}`
		followed = `[{"Datacenter":"old","Address":"http://a:8500","Nodes":2,"Services":3,"Instances":4}]`
		stale    = `[{"Datacenter":"old","Address":"http://a:8500","Nodes":2,"Services":3,"Instances":4,"Stale":true}]`

		oldTable = "Datacenter  Address        State    Nodes  Services  Instances  Published\n" +
			"old         http://a:8500  current  2      3         4          0\n"
		staleTable = "Datacenter  Address        State  Nodes  Services  Instances  Published\n" +
			"old         http://a:8500  stale  2      3         4          0\n"
		seenBy   = "As seen by server s1 of dc1. The primary datacenter is dc1.\n"
		ownTable = "Datacenter  State  Role     Path   Round trip  Age of names  Replication lag\n" +
			"dc1         ok     primary  local  -           0s            -\n" + seenBy
		leaderless = "Datacenter  State      Role     Path   Round trip  Age of names  Replication lag\n" +
			"dc1         no leader  primary  local  -           -             -\n" + seenBy
	)
	for name, tt := range map[string]struct {
		overview, followed string // "" is 404
		commandtest.Case
	}{
		"alone":          {healthy, "[]", commandtest.Case{Out: ownTable}},
		"followed":       {healthy, followed, commandtest.Case{Out: oldTable + "\n" + ownTable}},
		"stale followed": {healthy, stale, commandtest.Case{Code: 2, Out: staleTable + "\n" + ownTable}},
		"no leader":      {own + `"State":"no leader"}]}`, "", commandtest.Case{Code: 2, Out: leaderless}},
		"no leader for the followed": {own + `"State":"no leader"}],"Follows":true}`, followed, commandtest.Case{
			Code: 1, Out: leaderless, Errs: "Error reading the followed datacenters: only the leader", ErrsPrefix: true,
		}},
		"a problem with control characters": {
			own + `"State":"ok","NamesAge":0}],"Notes":["a\nb"],"Problems":[{"Datacenter":"dc2","Text":"\u001b[2J\n%s","Servers":["s1","s2"]}]}`,
			"[]", commandtest.Case{Code: 2, Out: ownTable + `note: a\nb` + "\n" + `dc2: \u001b[2J\n%s (found by s1, s2)` + "\n"},
		},
		"several": {own + `"State":"ok","NamesAge":0},
			{"Datacenter":"dc2","State":"ok","Path":"link","RTT":21440000,"NamesAge":120000000,"Primary":"dc1","Replication":{"Lag":61200000000}},
			{"Datacenter":"dc3","State":"ok","Path":"relayed","ViaServer":"s\t","ViaDatacenter":"dc2","Primary":"dc3"},
			{"Datacenter":"dc4","State":"lost","Path":"none","NamesAge":252300000000},
			{"Datacenter":"dc5","State":"ok","Path":"direct","Primary":"dc3","Replication":{}}]}`, "[]", commandtest.Case{
			Code: 2, Out: `Datacenter  State  Role              Path             Round trip  Age of names  Replication lag
dc1         ok     primary           local            -           0s            -
dc2         ok     secondary         link             21.4ms      100ms         1m1s
dc3         ok     own primary       through s\t.dc2  -           -             -
dc4         lost   ?                 none             -           4m12s         ?
dc5         ok     secondary of dc3  direct           -           -             0s
` + seenBy,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			answers := map[string]string{}
			for path, body := range map[string]string{"/v1/operator/federation/status": tt.overview, "/v1/operator/federation": tt.followed} {
				if body != "" {
					answers[path] = body
				}
			}
			tt.Args = []string{"federation", "status"}
			tt.Check(t, Commands(), commandtest.Answering(t, answers))
		})
	}
}
