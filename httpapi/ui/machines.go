package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/shell"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// machinesInterval is how often the page polls the machines' states, which costs one call for each row.
const machinesInterval = 10 * time.Second

type machineRow struct {
	*trust.Machine
	State, Verdict string // the style and the text of its badge
	Remote         bool   // it belongs to another datacenter, which alone knows its services
}

func (r machineRow) Role() string {
	if r.Server {
		return roleTitle(trust.Server)
	}
	return roleTitle(trust.Client)
}

type invitationRow struct {
	*trust.Invitation
	Used int
}

// For describes the machine that the invitation enrols, as in "server of fra".
func (r invitationRow) For() string {
	return roleTitle(r.Role) + " of " + r.Site.Datacenter
}

func roleTitle(r trust.Role) string {
	switch {
	case r == trust.Client:
		return "client agent"
	case r.FoundsSite():
		return "first server"
	}
	return string(r)
}

type machinesData struct {
	filters
	pager
	Enrolled, Open  int // the numbers of machines and invitations, without the filter
	ShowInvitations bool
	Machines        []machineRow
	Invitations     []invitationRow
	Branch          bool // the page's datacenter is a branch, which cannot add sites
	Machine, Site   inviteForm
}

// machines loads the enrolled machines or, on the second tab, the open invitations.
func machines(c *call, pg *page) error {
	d := &machinesData{filters: filtersOf(c), ShowInvitations: c.part(1) == "invitations"}
	if c.part(1) != "" && !d.ShowInvitations {
		return missing("This page does not exist.")
	}
	pg.Title, pg.Data, pg.samePath = "Machines", d, c.at[:min(len(c.at), 2)]
	enrolled, err := readObjects[trust.Machine](c, pg, trust.KindMachines)
	if err != nil {
		return err
	}
	invitations, err := readObjects[trust.Invitation](c, pg, trust.KindInvitations)
	if err != nil {
		return err
	}
	usages := trust.Of(enrolled...).Usages()
	// The leader deletes ended invitations only on its next pass.
	invitations = slices.DeleteFunc(invitations, func(i *trust.Invitation) bool { return i.Refusal(usages[i.ID()], time.Now()) != nil })
	d.Enrolled, d.Open = len(enrolled), len(invitations)
	d.Branch = slices.ContainsFunc(enrolled, func(m *trust.Machine) bool { return m.Site.Branch && catalog.EqualFold(m.Site.Datacenter, c.dc) })
	pg.MayWrite = c.allowed(acl.ACL, "", acl.Write) && c.allowed(acl.Operator, "", acl.Write)
	if d.ShowInvitations {
		d.listInvitations(c, invitations, usages)
	} else {
		d.listMachines(c, pg, enrolled)
	}
	return nil
}

func (d *machinesData) listMachines(c *call, pg *page, all []*trust.Machine) {
	for _, m := range all {
		r := machineRow{Machine: m, Remote: !catalog.EqualFold(m.Site.Datacenter, c.dc)}
		if matches(d.Search, m.Name, r.Role(), m.Site.Datacenter, m.Invitation) || matches(d.Search, m.Services...) {
			d.Machines = append(d.Machines, r)
		}
	}
	sortRows(c, pg, d.Machines, func(r machineRow, column string) string {
		switch column {
		case "role":
			return r.Role()
		case "datacenter":
			return r.Site.Datacenter
		case "enrolled":
			return when(r.Enrolled)
		}
		return r.Name
	})
	d.Machines, d.pager = paginate(c, d.Machines, nodesPerPage)
	pg.interval = machinesInterval
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	began := time.Now()
	var wg sync.WaitGroup
	for i := range d.Machines {
		wg.Go(func() { d.Machines[i].readState(ctx, c) })
	}
	wg.Wait()
	pg.waited += time.Since(began)
}

// machineNamed returns an enrolled machine of the page's datacenter. It returns nil if there is none, or if the list cannot be read.
func machineNamed(c *call, pg *page, name string) *machineRow {
	if !c.allowed(acl.Operator, "", acl.Read) {
		return nil
	}
	all, _ := readObjects[trust.Machine](c, pg, trust.KindMachines) // the node's page works without this part
	for _, m := range all {
		if catalog.EqualFold(m.Name, name) && catalog.EqualFold(m.Site.Datacenter, c.dc) {
			return &machineRow{Machine: m}
		}
	}
	return nil
}

// AllowCommand returns the command that lets the machine register one more service.
func (r machineRow) AllowCommand() string {
	return fmt.Sprintf("sudo consul allow -datacenter=%s -service=NAME %s", shell.Word(r.Site.Datacenter), shell.Args(r.Name))
}

// RevokeCommand returns the command that locks the machine out.
func (r machineRow) RevokeCommand() string {
	return fmt.Sprintf("sudo consul revoke -datacenter=%s %s", shell.Word(r.Site.Datacenter), shell.Args(r.Name))
}

// readState asks the machine's own datacenter whether its agent answers.
func (r *machineRow) readState(ctx context.Context, c *call) {
	in := &rpc.NodeRequest{ReadOptions: c.options(), Node: r.Name}
	in.Datacenter = r.Site.Datacenter
	out, err := rpc.Call(ctx, c.Caller, rpc.HealthNode, in)
	if err != nil || (out.Filtered && len(out.Checks) == 0) {
		r.State, r.Verdict = unknown, "unknown"
		return
	}
	r.State, r.Verdict = unknown, "left or not started"
	for _, check := range out.Checks {
		switch {
		case check.CheckID == catalog.SerfHealth && check.Status == catalog.Critical:
			r.State, r.Verdict = broken, "down"
			return
		case check.CheckID == catalog.NodeMaintenance:
			r.State, r.Verdict = planned, "maintenance"
		case check.CheckID == catalog.SerfHealth && r.State != planned:
			r.State, r.Verdict = healthy, "up"
		}
	}
}

func (d *machinesData) listInvitations(c *call, all []*trust.Invitation, usages map[string]trust.Usage) {
	for _, i := range all {
		r := invitationRow{i, max(i.Used, usages[i.ID()].Machines)}
		if matches(d.Search, i.ID(), r.For(), i.Node) || matches(d.Search, i.Services...) {
			d.Invitations = append(d.Invitations, r)
		}
	}
	slices.SortStableFunc(d.Invitations, func(a, b invitationRow) int { return a.Expires.Compare(b.Expires) })
	d.Invitations, d.pager = paginate(c, d.Invitations, nodesPerPage)
}

// readObjects returns the values of a generic kind.
func readObjects[V any](c *call, pg *page, kind string) ([]*V, error) {
	out, err := readLive(c, pg, rpc.ObjectList, &rpc.ObjectListRequest{ReadOptions: c.options(), Kind: kind})
	if err != nil {
		return nil, err
	}
	values := make([]*V, len(out.Objects))
	for i, o := range out.Objects {
		values[i] = new(V)
		if o == nil || json.Unmarshal(o.Value, values[i]) != nil {
			return nil, fmt.Errorf("a server of %s has sent malformed %s: check that it runs a supported release", c.dc, kind)
		}
	}
	return values, nil
}
