package ui

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// This file implements the form fields that depend on a DNS zone's type.

// The options for how a DNS zone answers names that have no record.
const (
	hideOthers    = "NXDOMAIN"
	forwardOthers = "recursors"
)

// typeFields returns the fields for the settings of a zone.
func typeFields(t dnszone.ZoneType, s dnszone.Settings) []field {
	others := field{
		Name: "others", Label: "If a name has no record", Kind: "one", Options: []string{hideOthers, forwardOthers}, Value: hideOthers,
		Hint: "NXDOMAIN answers “no such name”; choose the recursors if the domain also has public names",
	}
	if s.FallThrough {
		others.Value = forwardOthers
	}
	switch t {
	case dnszone.Forwarded:
		return []field{{
			Name: "servers", Label: "Servers", Tall: true, Value: strings.Join(s.Forward.Servers, "\n"),
			Hint: "one a line: an address such as 10.0.0.10, a service's DNS name, or only the word recursors for an exception below another zone",
		}, {
			Name: "datacenters", Label: "Other servers by datacenter", Tall: true, Value: strings.Join(serversByDatacenter(s.Forward), "\n"),
			Hint: "optional; one datacenter a line, such as dc2 = 10.2.0.10 10.2.0.11",
		}}
	case dnszone.Secondary:
		fields := []field{{
			Name: "primaries", Label: "Primaries", Tall: true, Value: strings.Join(s.Source.Primaries, "\n"),
			Hint: "the servers to copy from, one a line, such as 10.0.0.5",
		}}
		if s.Source.Key != "" {
			fields = append(fields, field{
				Name: "keyname", Label: "TSIG key in use", Value: dnszone.Display(s.Source.Key), Hint: "empty it to copy without a key",
			})
		}
		key := field{Name: "key", Label: "New TSIG key", Tall: true, Hint: "optional; the text of a key file of BIND or Knot, or ALGORITHM:NAME:SECRET"}
		return append(fields, key, others)
	case dnszone.Writable:
	}
	return []field{others}
}

// serversByDatacenter returns a line such as "dc2 = 10.2.0.10" for each datacenter that overrides the forwarded zone's servers.
func serversByDatacenter(f dnszone.Forward) (lines []string) {
	for _, dc := range slices.Sorted(maps.Keys(f.Datacenters)) {
		lines = append(lines, dc+" = "+strings.Join(f.Datacenters[dc], " "))
	}
	return lines
}

// readTypeFields copies the form fields from typeFields into the request in. Settings without a form field stay unchanged.
func readTypeFields(t dnszone.ZoneType, f url.Values, in *rpc.ZoneApplyRequest) (err error) {
	s := in.Settings
	if t == dnszone.Forwarded {
		s.Forward, err = forwardOf(f)
		return err
	}
	s.FallThrough = f.Get("others") == forwardOthers
	if t != dnszone.Secondary {
		return nil
	}
	s.Source.Primaries, s.Source.Key = words(f.Get("primaries")), strings.TrimSpace(f.Get("keyname"))
	if len(s.Source.Primaries) == 0 { // without primaries, the zone would become a writable zone
		return fault.Newf(fault.Invalid, "a secondary zone needs at least one primary")
	}
	if strings.TrimSpace(f.Get("key")) == "" {
		return nil
	}
	if in.SourceKey, err = dnszone.ParseKeyFile(f.Get("key"), ""); err != nil {
		return fault.Newf(fault.Invalid, "the text of the TSIG key: %w", err)
	}
	s.Source.Key = in.SourceKey.Name
	return nil
}

func forwardOf(f url.Values) (dnszone.Forward, error) {
	out := dnszone.Forward{Servers: serversIn(f.Get("servers")), Datacenters: map[string][]string{}}
	if len(out.Servers) == 0 { // without servers, the zone would become a writable zone
		return out, fault.Newf(fault.Invalid, "a forwarded zone needs at least one server")
	}
	for line := range strings.Lines(f.Get("datacenters")) {
		dc, servers, ok := strings.Cut(line, "=")
		if dc = strings.TrimSpace(dc); ok {
			out.Datacenters[dc] = append(out.Datacenters[dc], serversIn(servers)...)
		} else if dc != "" {
			return out, fault.Newf(fault.Invalid, "the line %.100q does not have the form dc2 = 10.2.0.10", dc)
		}
	}
	return out, nil
}

// serversIn splits a list of servers at spaces and commas. An https:// URL is not split, because its path may contain a comma.
func serversIn(text string) (servers []string) {
	for word := range strings.FieldsSeq(text) {
		if strings.HasPrefix(word, "https://") {
			servers = append(servers, word)
		} else {
			servers = append(servers, words(word)...)
		}
	}
	return servers
}

// refuseRecords returns an error unless records can be written to a zone.
func refuseRecords(z dnszone.Info) error {
	if t := z.Settings.Type(); t != dnszone.Writable {
		return fault.Newf(fault.Conflict, "%s is a %s zone: write its records at its own servers.", dnszone.Display(z.Name), t)
	}
	return nil
}
