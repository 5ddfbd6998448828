package ui

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/warning"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

const (
	// maxFormLegs is the maximum number of traffic split rows in the form. It allows one row too many on purpose, so that the user
	// sees the config entry's validation error.
	maxFormLegs = 33
	// maxLegOptions limits the total number of options in the datacenter drop-downs of all split rows. Above it, the form uses text
	// inputs.
	maxLegOptions = 600
)

// policyForm edits the Split, Prefer and Failover fields of a service's traffic policy. Unsaved edits are kept in the page's URL.
// The URL's ?index is the ModifyIndex of the version that the user started from.
type policyForm struct {
	Note      string // why the form cannot be shown
	MayWrite  bool
	Index     string
	Legs      []legRow
	Unit      string // unit of the weights: "%" or "parts"
	Prefer    []choice
	Failover  string
	Inherited string   // failover inherited from the default policy "*"
	Others    []string // policy fields that are set but cannot be edited in this form
	Editor    string   // URL of the config entry's full editor; "" if no entry is stored
	Edited    bool
	Error     string
	Warnings  warning.List
	Theirs    string // the stored policy, if it changed after the user started editing
	Current   uint64 // ModifyIndex of the stored policy
}

type legRow struct {
	N                                         int
	Weight, Rest, Datacenter, Service, Subset string
	Datacenters                               []choice
}

// Row returns the 1-based row number in the split form.
func (l legRow) Row() int { return l.N + 1 }

// readEntry returns a config entry, or nil if there is none.
func readEntry(c *call, opts rpc.ReadOptions, kind, name string) (*configentry.Entry, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ConfigGet, &rpc.ConfigGetRequest{ReadOptions: opts, Kind: kind, Name: name})
	if fault.Of(err) == fault.NotFound {
		return nil, nil
	}
	if err != nil || len(out.Entries) == 0 {
		return nil, err
	}
	return out.Entries[0], nil
}

// inPrimary returns a copy of c that reads from the primary datacenter. Config entries in other datacenters are replicas, which lag
// and have different indexes.
func (c *call) inPrimary() *call {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.StatusPrimary, &rpc.PrimaryRequest{ReadOptions: c.options()})
	if err != nil || out.Datacenter == "" {
		return c
	}
	return c.in(out.Datacenter)
}

func orZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

func policyIn(e *configentry.Entry) configentry.TrafficPolicy {
	return orZero(orZero(e).Body.TrafficPolicy)
}

func weightText(w float64) string { return strconv.FormatFloat(math.Round(w*1e9)/1e9, 'f', -1, 64) }

// policyFields converts a traffic policy to form values. If the split's weights add up to 100, the first weight is left empty,
// which stands for the remainder.
func policyFields(e *configentry.Entry) url.Values {
	p := policyIn(e)
	f := url.Values{"index": {strconv.FormatUint(orZero(e).ModifyIndex, 10)}, "failover": {strings.Join(orZero(p.Failover), ", ")}}
	if p.Prefer != nil {
		f.Set("prefer", cmp.Or(string(*p.Prefer), "off"))
	}
	sum := 0.0
	for i, l := range orZero(p.Split) {
		n := text(i)
		f["w"+n], f["dc"+n] = []string{weightText(orZero(l.Weight))}, []string{l.Datacenter}
		f["service"+n], f["subset"+n] = []string{l.Service}, []string{l.ServiceSubset}
		sum += orZero(l.Weight)
	}
	if weightText(sum) == "100" {
		f.Del("w0")
	}
	return f
}

// splitOf parses the traffic split from a form, one leg per row. If the first row has no weight, it gets 100 minus the other
// weights. Other rows without a weight are skipped.
func splitOf(f url.Values) (legs []configentry.Leg, err error) {
	get := func(name string, i int) string { return strings.TrimSpace(f.Get(name + text(i))) }
	rest := 100.0
	for i := range maxFormLegs {
		leg := configentry.Leg{Weight: &rest, Datacenter: get("dc", i), Service: get("service", i), ServiceSubset: get("subset", i)}
		if get("w", i) != "" {
			w, err := strconv.ParseFloat(strings.TrimRight(get("w", i), " %"), 64)
			if err != nil || !(w >= 0) || math.IsInf(w, 0) {
				return nil, fault.Newf(fault.Invalid, "The weight %.20q is not a number such as 10.", get("w", i))
			}
			leg.Weight, rest = &w, math.Round((rest-w)*1e9)/1e9
		} else if i > 0 {
			continue
		}
		if i > 0 && stays(leg) && stays(legs[0]) {
			return nil, fault.Newf(fault.Invalid, "Choose a datacenter, a service or a subset for the weight %s.", weightText(*leg.Weight))
		}
		legs = append(legs, leg)
	}
	switch {
	case *legs[0].Weight < 0:
		return nil, fault.Newf(fault.Invalid, "The weights add up to more than 100: lower them, or give the first row a weight too.")
	case len(legs) == 1 && stays(legs[0]):
		return nil, nil
	}
	return legs, nil
}

// stays reports whether a leg of a split sets no datacenter, service or subset, so that its traffic stays with the local service.
func stays(l configentry.Leg) bool { return l.Datacenter+l.Service+l.ServiceSubset == "" }

// sameSplit reports whether two forms have identical values in their split rows.
func sameSplit(a, b url.Values) bool {
	for i := range maxFormLegs {
		for _, name := range []string{"w", "dc", "service", "subset"} {
			if a.Get(name+text(i)) != b.Get(name+text(i)) {
				return false
			}
		}
	}
	return true
}

// editedPolicy returns a copy of the stored entry with the form's fields applied. stored may be nil.
func editedPolicy(service string, stored *configentry.Entry, f url.Values) (*configentry.Entry, error) {
	p := policyIn(stored)
	if !sameSplit(f, policyFields(stored)) {
		// Parse the split only if the user changed it, because the form rounds weights and shows some splits as no split.
		legs, err := splitOf(f)
		if err != nil {
			return nil, err
		}
		if p.Split = nil; legs != nil {
			p.Split = &legs
		}
	}
	switch prefer := f.Get("prefer"); prefer {
	case "":
		p.Prefer = nil
	case "off":
		p.Prefer = new(catalog.Nearness(""))
	default:
		p.Prefer = new(catalog.Nearness(prefer))
	}
	if list := words(f.Get("failover")); len(list) > 0 {
		p.Failover = &list
	} else if len(orZero(p.Failover)) > 0 { // keep a stored empty list, which turns off the failover inherited from "*"
		p.Failover = nil
	}
	e := &configentry.Entry{Kind: configentry.KindTrafficPolicy, Name: cmp.Or(orZero(stored).Name, service), Meta: orZero(stored).Meta}
	e.Body.TrafficPolicy = &p
	err := e.CheckShape()
	if err == nil {
		err = e.Prepare()
	}
	if err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	return e, nil
}

// policyFormOf loads the form for a service's traffic policy. If the URL holds valid unsaved edits, it also returns a function that
// applies them to the stored policy. Without such edits, that function is nil.
func policyFormOf(c *call, service string) (form *policyForm, draft policyFunc) {
	const kind = configentry.KindTrafficPolicy
	known := c.datacenters(c)
	ctx, cancel := rpc.WithTimeout(c.r.Context(), asideTimeout)
	defer cancel()
	primary := c.with(ctx).inPrimary()
	stored, err := readEntry(primary, primary.options(), kind, service)
	var defaults *configentry.Entry
	if err == nil {
		defaults, err = readEntry(primary, primary.options(), kind, catalog.AllServices)
	}
	if err != nil {
		p, _ := problemOf(err)
		if p.Outage {
			return &policyForm{Note: "The policy cannot be edited now: " + primary.dc + " stores it, and does not answer."}, nil
		}
		return &policyForm{Note: "The policy could not be read in " + primary.dc + ": " + p.Text}, nil
	}
	form = &policyForm{MayWrite: c.allowed(acl.Service, service, acl.Write), Edited: c.q.Has("index"), Current: orZero(stored).ModifyIndex}
	fields := policyFields(stored)
	if stored != nil {
		form.Editor, form.Others = c.link(primary.dc, "config", kind, stored.Name)+"?edit", otherFields(policyIn(stored))
	}
	if form.Edited {
		fields = c.q
		if parse(fields.Get("index")) != form.Current {
			if form.Theirs = "It was deleted."; stored != nil {
				form.Theirs = shorten(documentOf(stored), outputLong)
			}
		}
		if e, err := editedPolicy(service, stored, fields); err != nil {
			form.Error = shorten(err.Error(), outputShort)
		} else {
			form.Warnings = e.Warnings(known)
			draft = func(name string, p *catalog.Policy) *catalog.Policy {
				if catalog.EqualFold(name, service) {
					return configentry.EffectivePolicy(name, e, defaults)
				}
				return p
			}
		}
	}
	form.show(fields, policyIn(defaults), distinct(known, c.limit(maxLegOptions)))
	if p := policyIn(stored); p.Failover != nil && len(*p.Failover) == 0 {
		form.Inherited = ""
	}
	return form, draft
}

// otherFields returns the names of the fields that are set in p but cannot be edited in the form.
func otherFields(p configentry.TrafficPolicy) (names []string) {
	for name, set := range map[string]bool{
		"Weighted": p.Weighted != nil, "Answers": p.Answers != nil, "SpillBelow": p.SpillBelow != nil, "MinHealthy": p.MinHealthy != nil,
		"Sticky": p.Sticky != nil, "Warmup": p.Warmup != nil, "LastResort": p.LastResort != nil, "MaxStale": p.MaxStale != nil,
		"Everywhere": p.Everywhere, "LastResortBelow": p.LastResortBelow != nil,
	} {
		if set {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// show fills the form from f, and adds an empty row for extending the split.
func (form *policyForm) show(f url.Values, defaults configentry.TrafficPolicy, datacenters []string) {
	form.Index, form.Failover, form.Inherited = f.Get("index"), f.Get("failover"), strings.Join(orZero(defaults.Failover), ", ")
	form.Prefer = []choice{
		{"", "Default (" + cmp.Or(string(orZero(defaults.Prefer)), "none") + ")", false}, {"zone", "Own availability zone first", false},
		{"region", "Own region first", false}, {"node", "Own node first", false}, {"off", "None", false},
	}
	for i := range form.Prefer {
		form.Prefer[i].Chosen = form.Prefer[i].Value == f.Get("prefer")
	}
	rows := 2
	for i := range maxFormLegs {
		n := text(i)
		l := legRow{N: i, Weight: f.Get("w" + n), Datacenter: f.Get("dc" + n), Service: f.Get("service" + n), Subset: f.Get("subset" + n)}
		if form.Legs = append(form.Legs, l); l.Weight+l.Datacenter+l.Service+l.Subset != "" {
			rows = min(i+2, maxFormLegs)
		}
	}
	form.Legs = form.Legs[:rows]
	form.Unit = "%"
	if legs, _ := splitOf(f); len(legs) > 0 {
		form.Legs[0].Rest = weightText(*legs[0].Weight)
		sum := 0.0
		for _, l := range legs {
			sum += *l.Weight
		}
		if weightText(sum) != "100" {
			form.Unit = "parts"
		}
	} else if form.Error == "" {
		form.Legs[0].Rest = "100"
	}
	for i := 0; i < rows && rows*len(datacenters) <= maxLegOptions; i++ {
		l := &form.Legs[i]
		l.Datacenters = []choice{{"", "own datacenter", l.Datacenter == ""}}
		for _, dc := range distinct(append(slices.Clip(datacenters), l.Datacenter), maxLegOptions) {
			l.Datacenters = append(l.Datacenters, choice{dc, dc, dc == l.Datacenter})
		}
	}
}

// savePolicy stores the submitted traffic policy, unless the stored policy changed after the form was loaded.
func savePolicy(c *call) (any, error) {
	const kind = configentry.KindTrafficPolicy
	ctx, cancel := context.WithTimeout(c.r.Context(), pageTimeout)
	defer cancel()
	service, f := c.part(1), c.r.PostForm
	here := c.link(c.dc, "services", service, "routing")
	if err := cmp.Or(c.unblocked("/v1/config"), c.unblocked("/v1/config/"+kind+"/"+service)); err != nil {
		return c.failed(err)
	}
	if !f.Has("index") {
		return nil, missing("Unknown action.")
	}
	primary := c.with(ctx).inPrimary()
	stored, err := readEntry(primary, primary.current(), kind, service)
	if err != nil {
		return c.failed(err)
	}
	index := parse(cmp.Or(f.Get("over"), f.Get("index")))
	f.Del("over")
	if from := c.q.Get("from"); from != "" {
		f.Set("from", from)
	}
	unsaved := withNotice(here+"?"+f.Encode(), "unsaved") // the form at this URL shows the reason
	e, err := editedPolicy(service, stored, f)
	if err != nil || index != orZero(stored).ModifyIndex {
		return c.redirect(unsaved)
	}
	if f.Has("from") {
		here += "?from=" + url.QueryEscape(f.Get("from"))
	}
	if reflect.DeepEqual(policyIn(e), policyIn(stored)) {
		if !c.allowed(acl.Service, service, acl.Write) {
			return c.failed(fault.Newf(fault.Denied, "Your token needs service:write on %.80q to save its policy.", service))
		}
		return c.redirect(withNotice(here, "unchanged"))
	}
	out, err := rpc.Call(ctx, c.Caller, rpc.ConfigApply, &rpc.ConfigApplyRequest{
		Target: c.target(), Put: e, Kind: kind, Name: e.Name, CAS: &index,
	})
	switch {
	case err != nil:
		f.Set("value", documentOf(e)) // the error page shows "value" as the unsaved input
		return c.failed(err)
	case !out.Done:
		return c.redirect(unsaved)
	case len(out.Warnings) == 0:
		return c.redirect(withNotice(here, "saved"))
	}
	out.Warnings.AddTo(c.w.Header())
	return c.show(&page{
		Title: "Saved, with warnings", section: c.section(), template: "warnings", static: true, status: http.StatusOK,
		samePath: c.at[:2], Data: warningsData{out.Warnings, here},
	})
}

type warningsData struct {
	Warnings warning.List
	Back     string
}
