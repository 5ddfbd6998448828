package members

import (
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/commandtest"
)

func TestMemberRows(t *testing.T) {
	members := []*api.AgentMember{
		{Name: "c1", Addr: "10.0.0.2", Port: 8301, Status: 4, Tags: map[string]string{"role": "node", "build": "1.21.0:abc", "vsn": "2", "dc": "dc1"}},
		{Name: "a1", Addr: "2001:db8::1", Port: 8301, Status: 1, Tags: map[string]string{"role": "consul", "build": "1.21.0:abc", "vsn": "2", "dc": "dc1"}},
		{Name: "odd", Addr: "10.0.0.3", Port: 1, Status: 77},
	}
	all := regexp.MustCompile("")
	var got []string
	for _, r := range memberRows(members, all, false)[1:] {
		got = append(got, strings.Join(r, " "))
	}
	want := []string{
		"a1 [2001:db8::1]:8301 alive server 1.21.0 2 dc1 default <all>",
		"c1 10.0.0.2:8301 failed client 1.21.0 2 dc1 default <default>",
		"odd 10.0.0.3:1 unknown unknown unknown 0 - default -",
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("rows\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if rows := memberRows(members, regexp.MustCompile("^alive$"), true); len(rows) != 2 || rows[1][3] != "build=1.21.0:abc,dc=dc1,role=consul,vsn=2" {
		t.Errorf("detailed rows %q", rows)
	}
	if rows := memberRows(members, regexp.MustCompile("^left$"), false); len(rows) != 1 {
		t.Errorf("no member left, got %q", rows)
	}
}

func TestRTT(t *testing.T) {
	const coord = `{"Vec":[%,0,0,0,0,0,0,0],"Error":1.5,"Adjustment":0,"Height":0.00001}`
	at := func(x string) string { return strings.Replace(coord, "%", x, 1) }
	seen := commandtest.Answering(t, map[string]string{
		"/v1/agent/self": `{"Config":{"NodeName":"n1","Datacenter":"dc1"}}`,
		"/v1/coordinate/nodes": `[{"Node":"n1","Segment":"","Coord":` + at("0") + `},{"Node":"n2","Segment":"","Coord":` + at("0.0005") + `},
			{"Node":"n3","Segment":"alpha","Coord":` + at("0") + `},{"Node":"odd","Segment":"","Coord":{"Vec":[1]}}]`,
		"/v1/coordinate/datacenters": `[{"Datacenter":"dc1","AreaID":"wan","Coordinates":[{"Node":"n1","Coord":` + at("0") + `}]},
			{"Datacenter":"dc2","AreaID":"wan","Coordinates":[{"Node":"n2.dc2","Coord":` + at("0.001") + `}]}]`,
	})
	for _, tt := range []commandtest.Case{
		{Args: []string{"rtt", "n1", "n2"}, Out: "Estimated n1 <-> n2 rtt: 0.520 ms (using LAN coordinates)\n"},
		{Args: []string{"rtt", "n2"}, Out: "Estimated n2 <-> n1 rtt: 0.520 ms (using LAN coordinates)\n"},
		{Args: []string{"rtt", "-wan", "n1.dc1", "n2.dc2"}, Out: "Estimated n1.dc1 <-> n2.dc2 rtt: 1.020 ms (using WAN coordinates)\n"},
		{Args: []string{"rtt", "-wan", "n2.dc2"}, Out: "Estimated n2.dc2 <-> n1.dc1 rtt: 1.020 ms (using WAN coordinates)\n"},
		{Args: []string{"rtt", "-wan", "n1"}, Code: 1, Errs: "Node names must be specified as <node name>.<datacenter> with -wan, but \"n1\" is not\n"},
		{Args: []string{"rtt", "nobody"}, Code: 1, Errs: "Could not find a coordinate for node \"nobody\"\n"},
		{
			Args: []string{"rtt", "n1", "n3"}, Code: 1,
			Errs: "Could not find a common coordinate for nodes \"n1\" and \"n3\": " +
				"they are in different network segments, or their coordinates are incompatible\n",
		},
		{
			Args: []string{"rtt", "n1", "odd"}, Code: 1,
			Errs: "Could not find a common coordinate for nodes \"n1\" and \"odd\": " +
				"they are in different network segments, or their coordinates are incompatible\n",
		},
		{
			Args: []string{"rtt"}, Code: 1,
			Errs: "One or two node names must be specified\nUsage: consul rtt [options] node1 [node2]\n", ErrsPrefix: true, NotAsked: true,
		},
	} {
		tt.Check(t, Commands(), seen)
	}
}
