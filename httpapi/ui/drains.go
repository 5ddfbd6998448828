package ui

import (
	"cmp"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/deadline"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

const (
	// asideTimeout bounds the reads for an optional part of a page.
	asideTimeout = time.Second
	// drainTimeout bounds the RPC that previews, starts or ends a drain. It is long enough for a leader election.
	drainTimeout = 8 * time.Second
	// zonesShown limits how many locality zones a page offers to drain.
	zonesShown = 24
)

// drainsSection is the data of the template "drains".
type drainsSection struct {
	DC, Service string
	Back        string // the page that a form returns to
	Drains      []*catalog.Drain
	More        int
	Note        string // why the drains are not known
	ZonesNote   string // why Offers lacks the zones
	MayWrite    bool
	Offers      []pair // what can be drained, each with the URL of its preview
	Other       string // URL of the form for a custom drain

	active []*catalog.Drain // all active drains in the datacenter
}

// drainsOf loads the drains section for dc, which need not be the page's datacenter. It takes at most asideTimeout.
func drainsOf(c *call, pg *page, dc string) *drainsSection {
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	there := c.with(ctx).in(dc)
	s := readDrains(there, pg, "", nil)
	if s.MayWrite {
		var zones []string
		if out, err := rpc.Call(ctx, c.Caller, rpc.CatalogNodes, &rpc.NodesRequest{ReadOptions: there.options(), Brief: true}); err != nil {
			s.noteZones(err)
		} else {
			for _, n := range out.Nodes {
				zones = append(zones, zoneOf(n.Locality))
			}
		}
		s.offer(there, zones)
	}
	return s
}

func (s *drainsSection) noteZones(err error) {
	p, _ := problemOf(err)
	s.ZonesNote = "The availability zones could not be read: " + shorten(p.Text, outputShort)
}

// in returns a copy of c that reads from another datacenter.
func (c *call) in(dc string) *call {
	copied := *c
	copied.dc = dc
	return &copied
}

func zoneOf(l *catalog.Locality) string {
	if l == nil {
		return ""
	}
	return l.Zone
}

// readDrains lists the active drains. If service is set, it lists only the drains that cover one of the service's instances.
func readDrains(c *call, pg *page, service string, instances []*catalog.Instance) *drainsSection {
	return selectDrains(c, pg, service, func(d *catalog.Drain) bool {
		return service == "" || (d.Affects(service) && slices.ContainsFunc(instances, d.Covers))
	})
}

func selectDrains(c *call, pg *page, service string, applies func(*catalog.Drain) bool) *drainsSection {
	s := &drainsSection{DC: c.dc, Service: service, Back: c.r.URL.EscapedPath()}
	out, err := readLive(c, pg, rpc.DrainList, &rpc.DrainListRequest{ReadOptions: c.options()})
	if err != nil {
		switch p, _ := problemOf(err); {
		case p.Denied:
			s.Note = "Your token needs operator:read to list drains."
		case p.Outage:
			s.Note = "The drains are not known, because " + c.dc + " does not answer."
		default:
			s.Note = "The drains could not be read: " + shorten(p.Text, outputShort)
		}
		return s
	}
	s.MayWrite, s.active = c.allowed(acl.Operator, "", acl.Write), out.Drains
	for _, d := range out.Drains {
		switch {
		case !applies(d):
		case len(s.Drains) < c.limit(itemsPerPage):
			s.Drains = append(s.Drains, d)
		default:
			s.More++
		}
	}
	return s
}

// inEffect returns the datacenter's active drains. If listing them failed, it falls back to the drains shown in the service's
// traffic diagram.
func (s *drainsSection) inEffect(c *call, pg *page) []*catalog.Drain {
	if s.Note == "" {
		return s.active
	}
	began := time.Now()
	targets := survey(c, s.Service, nil, nil).Targets
	pg.interval, pg.waited = flowInterval, pg.waited+time.Since(began)
	for _, t := range targets {
		if catalog.EqualFold(t.Datacenter, c.dc) && catalog.EqualFold(t.Service, s.Service) {
			return t.Drains
		}
	}
	return nil
}

// has reports whether an active drain already covers all of zone for s.Service. The zone "" means the whole datacenter.
func (s *drainsSection) has(zone string) bool {
	return slices.ContainsFunc(s.active, func(d *catalog.Drain) bool {
		return d.Affects(s.Service) && len(d.NodeMeta) == 0 && (d.Zone == "" || catalog.EqualFold(d.Zone, zone))
	})
}

// offer adds the zones and the whole datacenter to s.Offers, unless they are drained.
func (s *drainsSection) offer(c *call, zones []string) {
	address := func(key, value string) string {
		q := url.Values{key: {value}}
		if s.Service != "" {
			q.Set("service", s.Service)
		}
		if c.section() != "drains" {
			q.Set("back", s.Back)
		}
		return c.link(c.dc, "drains") + "?" + q.Encode()
	}
	for _, zone := range distinct(slices.DeleteFunc(zones, s.has), c.limit(zonesShown)) {
		s.Offers = append(s.Offers, pair{"zone " + zone, address("zone", zone)})
	}
	if !s.has("") {
		s.Offers = append(s.Offers, pair{"all of " + c.dc, address("whole", "true")})
	}
	if c.section() != "drains" {
		s.Other = address("other", "true")
	}
}

// distinct returns up to most unique names, sorted. It skips empty and very long names.
func distinct(names []string, most int) []string {
	set := map[string]struct{}{}
	for _, name := range names {
		if name != "" && len(name) <= shortText {
			set[name] = struct{}{}
		}
	}
	return slices.Sorted(maps.Keys(set))[:min(len(set), most)]
}

type drainsData struct {
	Section *drainsSection
	Form    url.Values // the selection, as the user has entered it
	Open    bool       // show the form for a custom drain
	Error   string

	Preview   *catalog.DrainPreview
	Selection string
	Unlisted  int // affected services that Preview does not list
	Warnings  warning.List
	Back      string
}

// drains loads the list of drains. If the URL's parameters describe the start or the end of a drain, it loads a preview instead.
func drains(c *call, pg *page) error {
	if c.q.Has("end") {
		return drainEnd(c, pg)
	}
	if c.q.Has("arrival") {
		return drainArrival(c, pg)
	}
	d := &drainsData{Form: c.q, Open: c.q.Has("other"), Back: c.afterDrain(c.q)}
	pg.Title, pg.Data = "Drains", d
	if c.q.Has("zone") || c.q.Has("node") || c.q.Has("meta") || c.q.Has("whole") {
		err := d.preview(c, pg)
		if !errors.Is(err, fault.Invalid) {
			return err
		}
		d.Error, d.Open = shorten(err.Error(), outputLong), true
	}
	if d.Section = readDrains(c, pg, "", nil); !d.Section.MayWrite {
		return nil
	}
	var zones []string
	if r, err := summarizeDrains(c, summary.Query{List: summary.Zones, Size: summary.MaxSize}, c.options(), nil); err != nil {
		d.Section.noteZones(err)
	} else {
		zones = r.Zones.Names
	}
	d.Section.offer(c, zones)
	return nil
}

func (d *drainsData) preview(c *call, pg *page) error {
	order, err := drainOrder(c.q)
	if err = cmp.Or(err, c.unblocked("/v1/drain")); err != nil {
		return err
	}
	ctx, cancel := deadline.WithTimeout(c.r.Context(), drainTimeout, longWork)
	defer cancel()
	out, err := rpc.Call(ctx, c.Caller, rpc.DrainPreview, &rpc.DrainRequest{Target: c.target(), Order: order})
	if err != nil {
		return err
	}
	p := &out.Preview
	p.Services = p.Services[:min(len(p.Services), c.limit(servicesPerPage))]
	d.Preview, d.Unlisted, d.Warnings = p, p.Affected-len(p.Services), out.Warnings
	d.Selection = order.At(time.Now()).Selection()
	pg.Title, pg.static = "Drain "+d.Selection+"?", true
	return nil
}

// drainOrder reads a drain from the fields of a form.
func drainOrder(f url.Values) (o catalog.DrainOrder, err error) {
	o = catalog.DrainOrder{
		Zone: strings.TrimSpace(f.Get("zone")), Node: f.Get("node"), Service: strings.TrimSpace(f.Get("service")),
		WholeDatacenter: f.Get("whole") == "true", Reason: strings.TrimSpace(f.Get("reason")), NodeMeta: map[string]string{},
	}
	for part := range strings.SplitSeq(f.Get("meta"), ",") {
		key, value, found := strings.Cut(part, "=")
		key = strings.TrimSpace(key)
		if _, twice := o.NodeMeta[key]; twice || (!found && key != "") {
			return o, fault.Newf(fault.Invalid, "The node metadata contains the invalid entry %.80q: write each key once, as in rack=7, row=2.", part)
		}
		if found {
			o.NodeMeta[key] = strings.TrimSpace(value)
		}
	}
	if o.Zone == "" && o.Node == "" && len(o.NodeMeta) == 0 && !o.WholeDatacenter {
		return o, fault.Newf(fault.Invalid, "Nothing is selected: name an availability zone or node metadata, or choose the whole datacenter.")
	}
	if o.For, err = time.ParseDuration(cmp.Or(f.Get("for"), "2h")); err != nil {
		return o, fault.Newf(fault.Invalid, "The duration %.40q is not valid: enter a value such as 2h or 90m.", f.Get("for"))
	}
	return o, o.Validate()
}

// afterDrain returns the URL to go to after a drain form: the page that the user came from, or else the list of drains.
func (c *call) afterDrain(f url.Values) string {
	if back := f.Get("back"); c.next(back) == back {
		return back
	}
	return c.link(c.dc, "drains")
}

// changeDrain starts or ends a drain.
func changeDrain(c *call) (any, error) {
	ctx, cancel := deadline.WithTimeout(c.r.Context(), drainTimeout, longWork)
	defer cancel()
	f := c.r.PostForm
	var out *rpc.DrainReply
	var err error
	said := "drained"
	switch f.Get("action") {
	case "start":
		in := &rpc.DrainRequest{Target: c.target()}
		in.Order, err = drainOrder(f)
		if err = cmp.Or(err, c.unblocked("/v1/drain")); err == nil {
			out, err = rpc.Call(ctx, c.Caller, rpc.DrainStart, in)
		}
	case "end":
		said = "undrained"
		if err = c.unblocked("/v1/drain/" + f.Get("id")); err == nil {
			out, err = rpc.Call(ctx, c.Caller, rpc.DrainCancel, &rpc.DrainCancelRequest{Target: c.target(), ID: f.Get("id")})
		}
	default:
		return nil, missing("Unknown action.")
	}
	if err != nil {
		return c.failed(err)
	}
	out.Warnings.AddTo(c.w.Header()) // the user has already seen the warnings in the preview
	return c.redirect(withNotice(c.afterDrain(f), said))
}
