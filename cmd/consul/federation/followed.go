package federation

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/condition"
)

// followedDatacenter is an item of GET /v1/operator/federation.
type followedDatacenter struct {
	Datacenter, Address                   string
	Stale, PublishedUnknown               bool
	Nodes, Services, Instances, Published int
	Problems, Notes                       []string
}

// readFollowed asks the leader for the followed Consul datacenters. If the overview shows no leader, it skips the request, because
// the request would block until a leader is elected.
func readFollowed(c *command.Command, client *api.Client, o *condition.Overview) (all []followedDatacenter, err error) {
	switch {
	case len(o.Datacenters) == 0 || o.Datacenters[0].State != condition.StateNoLeader:
		_, err = client.Raw().Query("/v1/operator/federation", &all, c.Query())
	case o.Follows:
		err = errors.New("only the leader knows their state, and there is no leader")
	}
	return all, err
}

// showFollowed prints the followed datacenters and their problems, and returns the exit code.
func showFollowed(c *command.Command, all []followedDatacenter) (code int) {
	if len(all) == 0 {
		return 0
	}
	rows := [][]string{{"Datacenter", "Address", "State", "Nodes", "Services", "Instances", "Published"}}
	for _, f := range all {
		state := "current"
		if f.Stale {
			state, code = "stale", 2
		}
		published := strconv.Itoa(f.Published)
		if f.PublishedUnknown {
			published = "?"
		}
		rows = append(rows,
			[]string{f.Datacenter, cmp.Or(f.Address, "-"), state, strconv.Itoa(f.Nodes),
				strconv.Itoa(f.Services), strconv.Itoa(f.Instances), published})
	}
	c.Table(rows)
	for _, f := range all {
		for _, note := range f.Notes {
			c.Say("%s: note: %s", f.Datacenter, note)
		}
		for _, problem := range f.Problems {
			c.Say("%s: %s", f.Datacenter, problem)
			code = 2
		}
	}
	return code
}
