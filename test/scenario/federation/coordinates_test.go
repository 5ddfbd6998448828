package federation_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

// TestCoordinates checks that servers and clients have coordinates unless
// disable_coordinates is set, and that a query with Near sorts nodes by distance.
func TestCoordinates(t *testing.T) {
	t.Parallel()
	lab.Bubble(t, func(t *testing.T) {
		c := lab.NewCluster(t)
		for i, key := range []string{"s1", "s2", "c1", "c2", "c3"} {
			c.Add(lab.Spec{Key: key, Server: i < 2, Memory: true, Bootstrap: i == 0, Join: []string{"s1"}})
		}
		c.Nodes["c3"].Args = append(c.Nodes["c3"].Args, "-hcl=disable_coordinates = true")
		for _, key := range c.Order {
			if key != "c1" {
				c.Net.SetLink(c.Nodes["c1"].IP, c.Nodes[key].IP, memnet.Rule{Delay: 40 * time.Millisecond})
			}
		}
		c.Up(c.Order...)
		client := c.Nodes["c2"].Caller
		places := func() map[string]*catalog.Coordinate {
			out, err := rpc.Call(t.Context(), client, rpc.CoordinateNodes, &rpc.CoordinateNodesRequest{})
			if err != nil {
				return nil
			}
			found := map[string]*catalog.Coordinate{}
			for _, p := range out.Coordinates {
				found[p.Node] = p.Coord
			}
			return found
		}
		c.Eventually(45*time.Second, "the agents report coordinates", func() error {
			if found := places(); len(found) != 4 {
				return fmt.Errorf("got %v, want four", found)
			}
			return nil
		})
		c.Eventually(3*time.Minute, "gossip measures the distances", func() error {
			found := places()
			if far, near := found["c1"].Distance(found["s1"]), found["s2"].Distance(found["s1"]); far < 0.04 || far > 0.16 || near > 0.02 {
				return fmt.Errorf("s1 is %.3f s from c1, %.3f s from s2, want 0.080 s and 0.0004 s", far, near)
			}
			out, err := rpc.Call(t.Context(), client, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: rpc.ReadOptions{Near: "c2"}})
			if err != nil {
				return err
			}
			order := ""
			for _, n := range out.Nodes {
				order += " " + n.Name
			}
			if order != " c2 s1 s2 c1 c3" && order != " c2 s2 s1 c1 c3" {
				return fmt.Errorf("nodes near c2:%s, want the servers before c1 and c3", order)
			}
			return nil
		})
		dcs, err := rpc.Call(t.Context(), client, rpc.CoordinateDatacenters, &rpc.CoordinateDatacentersRequest{})
		if got := fmt.Sprint(len(dcs.Datacenters), " ", dcs.Datacenters[0].Datacenter,
			" ", len(dcs.Datacenters[0].Coordinates)); err != nil || got != "1 dc1 2" {
			t.Errorf("datacenters: %s, %v", got, err)
		}
	})
}
