package ui

import (
	"cmp"
	"net"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// nodes loads the list of nodes with their health.
func nodes(c *call, pg *page) error {
	pg.Title = "Nodes"
	d, err := summaryPage(c, pg, summary.Nodes, nodesPerPage)
	if err == nil {
		d.Leader = leaderAddress(c)
	}
	return err
}

// leaderAddress returns the address of the leader's node, or "" if it is unknown.
func leaderAddress(c *call) string {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.StatusLeader, &rpc.StatusRequest{Target: c.target()})
	if err != nil {
		return "" // not fatal: the page just won't mark the leader
	}
	host, _, err := net.SplitHostPort(out.Leader)
	if err != nil {
		return ""
	}
	return host
}

type nodeData struct {
	pager
	*catalog.Node
	Health      health     // of the node-level checks
	Checks      []checkRow // node-level checks only
	Others      int
	Maintenance *maintenance
	Services    []nodeService
	Sessions    []*kv.Session
	More        int // number of sessions that are not shown
}

type nodeService struct {
	*catalog.Service
	State string
	Tags  []string
	More  int
}

// node loads one node with its checks and services.
func node(c *call, pg *page) error {
	name := c.part(1)
	pg.Title, pg.samePath = name, []string{"nodes"}
	out, err := readLive(c, pg, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: c.options(), Node: name})
	if err != nil {
		return err
	}
	if out.Node == nil {
		return missing("This node is not registered in " + c.dc + ", or your token may not read it.")
	}
	checks, err := readLive(c, pg, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: c.options(), Node: name})
	if err != nil {
		return err
	}
	d := &nodeData{Node: out.Node}
	pg.Data = d
	own, byService := []*catalog.Check(nil), map[string][]*catalog.Check{}
	for _, ch := range checks.Checks {
		if ch.ServiceID == "" {
			d.Health.Add(summary.OfCheck(ch))
			own = append(own, ch)
			continue
		}
		byService[ch.ServiceID] = append(byService[ch.ServiceID], ch)
	}
	d.Checks, d.Others = checksOf(own, c.limit(checksShown), outputLong, true)
	readLastHour(c, "", out.Node.Name).addStrips(d.Checks)
	d.Maintenance = c.maintenanceOf(out.Node, nil, own)
	c.addDig(pg, c.dnsName(out.Node.Name, "node"), "A")
	c.addCurl(pg, "/v1/health/node/"+out.Node.Name, "pretty")
	list := slices.Clone(out.Services)
	slices.SortFunc(list, func(a, b *catalog.Service) int { return cmp.Or(naturally(a.Name, b.Name), naturally(a.ID, b.ID)) })
	list, d.pager = paginate(c, list, itemsPerPage)
	for _, s := range list {
		status := summary.OfInstance(&catalog.Instance{Checks: slices.Concat(byService[s.ID], own)})
		row := nodeService{Service: s, State: stateOf(status), Tags: s.Tags}
		if len(row.Tags) > tagsShown {
			row.Tags, row.More = row.Tags[:tagsShown], len(row.Tags)-tagsShown
		}
		d.Services = append(d.Services, row)
	}
	sessions, err := readLive(c, pg, rpc.SessionList, &rpc.SessionListRequest{ReadOptions: c.options(), Node: name})
	if err == nil { // without session:read, the page omits sessions
		d.Sessions = sessions.Sessions[:min(len(sessions.Sessions), c.limit(metaShown))]
		d.More = len(sessions.Sessions) - len(d.Sessions)
	}
	return nil
}
