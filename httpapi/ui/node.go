package ui

import (
	"cmp"
	"net"
	"net/url"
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
	Health      health      // of all checks on the node
	Machine     *machineRow // nil unless the node is enrolled
	Drains      *drainsSection
	DrainLink   string     // to the preview of a drain of this node
	Checks      []checkRow // node-level checks only
	Others      int
	Maintenance *maintenance
	Services    []nodeService
	Sessions    []*kv.Session
	More        int // number of sessions that are not shown
}

type nodeService struct {
	*catalog.Service
	State   string
	Drained bool
	Tags    []string
	More    int
}

// node loads the one page of a machine: its checks, services, drains and enrolment.
func node(c *call, pg *page) error {
	name := c.part(1)
	pg.Title, pg.samePath = name, []string{"nodes"}
	out, err := readLive(c, pg, rpc.CatalogNode, &rpc.NodeRequest{ReadOptions: c.options(), Node: name})
	if err != nil {
		return err
	}
	d := &nodeData{Node: out.Node, Machine: machineNamed(c, pg, name)}
	if out.Node == nil && d.Machine != nil {
		pg.Data = d
		return nil
	}
	if out.Node == nil {
		return missing("This node is not registered in " + c.dc + ", or your token may not read it.")
	}
	checks, err := readLive(c, pg, rpc.HealthNode, &rpc.NodeRequest{ReadOptions: c.options(), Node: name})
	if err != nil {
		return err
	}
	pg.Data = d
	d.readDrains(c, pg, out.Services)
	own, byService := []*catalog.Check(nil), map[string][]*catalog.Check{}
	for _, ch := range checks.Checks {
		d.Health.Add(summary.OfCheck(ch))
		if ch.ServiceID == "" {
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
		row.Drained = (&catalog.Instance{Node: out.Node, Service: s}).DrainedBy(d.Drains.active...)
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

func (d *nodeData) readDrains(c *call, pg *page, services []*catalog.Service) {
	d.Drains = selectDrains(c, pg, "", func(drain *catalog.Drain) bool { return drain.Touches(d.Node, services) })
	isOwn := func(drain *catalog.Drain) bool { return drain.Node() != "" && drain.Service == "" }
	if d.Drains.MayWrite && !slices.ContainsFunc(d.Drains.Drains, isOwn) {
		d.DrainLink = c.link(c.dc, "drains") + "?" + url.Values{"node": {d.Node.Name}, "back": {d.Drains.Back}}.Encode()
	}
}
