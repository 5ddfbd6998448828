package ui

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// zoneDraft returns the form for a DNS zone or for its records, depending on the address:
//
//	zones?new                          a new writable zone
//	zones?new=TYPE                     a new forwarded or secondary zone
//	zones?new=record                   new records for the closest zone
//	zones/ZONE?edit                    the zone's settings
//	zones/ZONE?new[&type=TYPE]         new records
//	zones/ZONE/NAME/TYPE[/DC]?edit     the records of a name and type
func zoneDraft(c *call) (*draft, error) {
	if len(c.at) == 1 && c.q.Get("new") == "record" {
		return newRecordDraft(c, ""), nil
	}
	if len(c.at) == 1 {
		t := dnszone.ZoneType(c.q.Get("new"))
		if t != dnszone.Forwarded && t != dnszone.Secondary {
			t = dnszone.Writable
		}
		return settingsDraft(c, t, dnszone.Info{}), nil
	}
	zone, err := dnszone.ParseName(c.part(1))
	switch {
	case err != nil:
		return nil, err
	case len(c.at) > 2:
		return recordDraft(c, zone)
	}
	out, err := c.readRecords(zone, "")
	switch {
	case c.q.Has("new") && err == nil:
		return newRecordDraft(c, zone), refuseRecords(out.Zone)
	case c.q.Has("new"): // the zone may not exist yet: the zone of the agent's domain is created with its first record
		return newRecordDraft(c, zone), nil
	case err != nil:
		return nil, err
	}
	return settingsDraft(c, out.Zone.Settings.Type(), out.Zone), nil
}

func (c *call) readRecords(zone, name string) (*rpc.ZoneRecordsReply, error) {
	in := &rpc.ZoneRecordsRequest{ReadOptions: c.current(), Zone: zone, Name: name, KnowsTypes: true}
	return rpc.Call(c.r.Context(), c.Caller, rpc.ZoneRecords, in)
}

// applyZone writes to a DNS zone, unless http_config.block_endpoints blocks the equivalent API endpoint.
func (c *call) applyZone(d *draft, in *rpc.ZoneApplyRequest) error {
	endpoint := "/v1/dns/zones/" + dnszone.Display(in.Zone)
	if len(in.Changes) > 0 {
		endpoint += "/records"
	}
	if err := c.unblocked(endpoint); err != nil {
		return err
	}
	in.Target = c.target()
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ZoneApply, in)
	if err == nil {
		d.Warnings = out.Warnings
	}
	return err
}

// asConflict returns errConflict if a write failed because the object was modified after d was loaded. Otherwise it returns err.
func (c *call) asConflict(d *draft, err error) error {
	if errors.Is(err, fault.Conflict) {
		if now, again := zoneDraft(c); again == nil && now.Index != d.Index {
			return errConflict
		}
	}
	return err
}

// settingsDraft returns the form for a zone's settings. If z has no name, the form creates a new zone.
func settingsDraft(c *call, t dnszone.ZoneType, z dnszone.Info) *draft {
	list, name := c.link(c.dc, "zones"), dnszone.Display(z.Name)
	d := &draft{Noun: "DNS zone", Name: name, Index: z.ModifyIndex, Back: list, list: list, endpoint: "/v1/dns/zones/" + name, primary: true}
	if name == "" {
		d.Fields = []field{{Name: "name", Label: "Name", Hint: "such as corp.example", Focus: true}}
	} else {
		d.Back, d.Loses = c.link(c.dc, "zones", name), count(z.Records, "record")
	}
	if t != dnszone.Writable {
		d.Noun = string(t) + " zone"
	}
	if t == dnszone.Forwarded {
		d.Loses = ""
	}
	d.Fields = append(d.Fields, typeFields(t, z.Settings)...)
	d.save = func(f url.Values) (string, error) {
		zone, err := dnszone.ParseName(cmp.Or(z.Name, strings.TrimSpace(f.Get("name"))))
		if err != nil {
			return "", err
		}
		in := &rpc.ZoneApplyRequest{Zone: zone, Create: name == "", Settings: &z.Settings, CAS: &d.Index}
		if err := readTypeFields(t, f, in); err != nil {
			return "", err
		}
		err = c.applyZone(d, in)
		if name == "" && errors.Is(err, fault.Conflict) {
			if _, absent := c.readRecords(zone, ""); absent == nil {
				err = fault.Newf(fault.Conflict, "DNS zone %s exists already: open it in the list of zones", dnszone.Display(zone))
			}
		}
		return c.link(c.dc, "zones", dnszone.Display(zone)), c.asConflict(d, err)
	}
	d.remove = func() error {
		_, err := rpc.Call(c.r.Context(), c.Caller, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Target: c.target(), Zone: z.Name, CAS: &d.Index})
		return c.asConflict(d, err)
	}
	return d
}

// newRecordDraft returns the form that adds records to a zone, keeping the existing records. If zone is "", the records go to the
// closest zone that encloses their name.
func newRecordDraft(c *call, zone string) *draft {
	d := &draft{Noun: "record", Back: c.link(c.dc, "zones"), endpoint: "/v1/dns/records", primary: true}
	hint := "the full name, such as printer.corp.example or git." + c.domain()
	if zone != "" {
		d.Noun, d.Back = "record in "+dnszone.Display(zone), c.link(c.dc, "zones", dnszone.Display(zone))
		hint = "such as printer, for printer." + dnszone.Display(zone) + "; @ is the zone itself"
	}
	form, _ := c.recordFormOf(c.q.Get("type"))
	name := field{Name: "name", Label: "Name", Hint: hint, Value: shorten(c.q.Get("name"), outputLong), Focus: true}
	name.Zone = strings.TrimSuffix(zone, ".")
	for _, other := range recordForms(c.domain()) {
		q := url.Values{"new": {"record"}, "type": {other.qtype}, "name": {name.Value}}
		d.Variants = append(d.Variants, choice{"?" + q.Encode(), other.qtype, other.qtype == form.qtype})
	}
	d.Fields = []field{name, {Name: "type", Kind: "hidden", Value: form.qtype}}
	for _, p := range form.parts {
		d.Fields = append(d.Fields, p.field)
	}
	if form.qtype != dnszone.ALIAS.String() {
		hint := "optional, in seconds; a new name gets " + text(dnszone.DefaultTTL)
		d.Fields = append(d.Fields, field{Name: "ttl", Label: "TTL", Hint: hint})
	}
	d.Fields = append(d.Fields, field{Name: "only", Label: "Only in datacenter", Hint: "optional; otherwise the record is for all"})
	d.save = func(f url.Values) (string, error) {
		qtype, err := dnszone.ParseType(f.Get("type"))
		if err != nil {
			return "", err
		}
		r := dnszone.Record{Name: nameIn(zone, f.Get("name")), Type: qtype, Datacenter: strings.TrimSpace(f.Get("only"))}
		if r.Name == "" {
			return "", fault.Newf(fault.Invalid, "the name is missing")
		}
		data, err := form.data(f)
		if err != nil {
			return "", err
		}
		change, err := changeOf(dnszone.VerbAdd, r, data, f.Get("ttl"))
		if err != nil {
			return "", err
		}
		in := &rpc.ZoneApplyRequest{Zone: zone, Changes: []dnszone.Change{change}}
		if zone == "" {
			err = c.chooseZone(d, in, f.Get("create"))
		}
		if err == nil {
			err = c.applyZone(d, in)
		}
		return c.zoneLinkAfter(in.Zone, change.Set.Name), err
	}
	return d
}

// chooseZone sets in.Zone to the closest zone that encloses the new record's name. If no such zone exists, chooseZone adds a
// checkbox to d that offers to create the zone. Once the user has ticked the box (agreed), the write also creates the zone.
func (c *call) chooseZone(d *draft, in *rpc.ZoneApplyRequest, agreed string) error {
	name := in.Changes[0].Set.Name
	out, err := c.readRecords("", name)
	if err == nil {
		// The zone of the agent's domain may not exist yet. It is created with its first record.
		in.Zone = cmp.Or(out.Zone.Name, strings.ToLower(c.domain())+".")
	}
	if !errors.Is(err, fault.NotFound) {
		return err
	}
	above := slices.Collect(dnszone.Upwards(name))
	if len(above) < 2 {
		return fault.Newf(fault.Invalid, "%s is not a full name: add a domain, as in %[1]s.%s", dnszone.Display(name), c.domain())
	}
	if !c.allowed(acl.Operator, "", acl.Write) {
		return fault.Newf(fault.Invalid, "%s is in no DNS zone, and creating one needs operator:write", dnszone.Display(name))
	}
	if in.Zone = above[1]; len(above) == 2 { // users rarely want a zone for a top-level domain
		in.Zone = name
	}
	zone := dnszone.Display(in.Zone)
	d.Fields = slices.Insert(d.Fields, 0, field{
		Name: "create", Label: "Create the DNS zone", Hint: "its other names still go to the recursors", Kind: "many", Options: []string{zone},
	})
	if agreed != zone {
		return fault.Newf(fault.Invalid, "%s is in no DNS zone yet: select the zone below to create it, and save again", dnszone.Display(name))
	}
	in.Create, in.CAS, in.Settings = true, new(uint64), &dnszone.Settings{FallThrough: true}
	return nil
}

// zoneLinkAfter returns the URL of the zone's page to show after a write. If the zone has more than half a page of records, the URL
// filters them by name.
func (c *call) zoneLinkAfter(zone, name string) string {
	link := c.link(c.dc, "zones", dnszone.Display(zone))
	if zone == "" {
		return link
	}
	if out, err := c.readRecords(zone, ""); err == nil && out.Zone.Records > itemsPerPage/2 {
		return listLink(link, dnszone.Display(name))
	}
	return link
}

// nameIn returns the full form of a record name that the user typed relative to zone. If zone is "", the name is not expanded.
func nameIn(zone, typed string) string {
	typed = strings.TrimSpace(typed)
	full, _ := dnszone.ParseName(typed) // on error full is "", which is in no zone
	switch {
	case zone == "" || typed == "" || strings.HasSuffix(typed, ".") || dnszone.Within(full, zone):
		return typed
	case typed == "@":
		return zone
	}
	return typed + "." + zone
}

// changeOf returns the change that writes r with the data and TTL that the user entered. The data contains one record per line.
func changeOf(verb dnszone.Verb, r dnszone.Record, data, ttl string) (dnszone.Change, error) {
	for line := range strings.Lines(data) {
		if line = strings.TrimSpace(line); line != "" {
			r.Data = append(r.Data, line)
		}
	}
	if len(r.Data) == 0 {
		return dnszone.Change{}, fault.Newf(fault.Invalid, "the value is missing")
	}
	if typed := strings.TrimSpace(ttl); typed != "" {
		seconds, err := strconv.ParseUint(typed, 10, 31)
		if err != nil {
			return dnszone.Change{}, fault.Newf(fault.Invalid, "the TTL %.40q is not a number of seconds, such as 300", typed)
		}
		r.TTL = new(uint32(seconds))
	}
	return (&dnszone.Step{Verb: verb, Record: r}).Change()
}

// recordDraft returns the form that replaces or deletes the records of a name and type.
func recordDraft(c *call, zone string) (*draft, error) {
	qtype, err := dnszone.ParseType(c.part(3))
	if err != nil {
		return nil, err
	}
	list := c.link(c.dc, "zones", dnszone.Display(zone))
	d := &draft{Noun: "record", Back: list, list: list, endpoint: "/v1/dns/records", primary: true}
	r := dnszone.Record{Name: c.part(2), Type: qtype, Datacenter: c.part(4), ModifyIndex: &d.Index}
	wanted, err := r.Set()
	if err != nil {
		return nil, err
	}
	out, err := c.readRecords(zone, wanted.Name)
	if err == nil {
		err = refuseRecords(out.Zone)
	}
	if err != nil {
		return nil, err
	}
	d.Name = wanted.Key().String()
	ttl := field{Name: "ttl", Label: "TTL", Hint: "in seconds"}
	var stored dnszone.Record
	if at := slices.IndexFunc(out.Sets, func(s *dnszone.Set) bool { return s.Key() == wanted.Key() }); at >= 0 {
		stored = out.Zone.Record(out.Sets[at])
		d.Index, ttl.Value = out.Sets[at].ModifyIndex, strconv.FormatUint(uint64(out.Sets[at].TTL), 10)
	} else if !c.r.PostForm.Has("action") { // a submitted form gets a conflict instead, which keeps the user's input
		return nil, missing("This record does not exist.")
	}
	d.Fields = []field{c.storedField(qtype.String(), stored.Data)}
	if qtype != dnszone.ALIAS { // an ALIAS uses the TTL of its target
		d.Fields = append(d.Fields, ttl)
	}
	apply := func(change dnszone.Change) error {
		return c.asConflict(d, c.applyZone(d, &rpc.ZoneApplyRequest{Zone: zone, Changes: []dnszone.Change{change}}))
	}
	d.save = func(f url.Values) (string, error) {
		change, err := changeOf(dnszone.VerbSet, r, f.Get("value"), f.Get("ttl"))
		if err != nil {
			return "", err
		}
		return c.zoneLinkAfter(zone, wanted.Name), apply(change)
	}
	if len(stored.Data) > 1 {
		d.Loses = "all " + count(len(stored.Data), "value")
	}
	if !stored.Made { // a generated record cannot be deleted, because it would be generated again
		d.remove = func() error { return apply(dnszone.Change{Verb: dnszone.VerbDelete, Set: *wanted, CAS: &d.Index}) }
	}
	return d, nil
}
