package zonefile

import (
	"slices"
	"strings"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// relativeTarget is a name in the data of a record that was written with dots, but without a final one.
type relativeTarget struct {
	at      Place
	written string
	name    string // canonical, with the origin
}

// noteSlips warns of data that is valid, but probably not what its author means. words is the data as it was written.
func (p *parser) noteSlips(e *Entry, words []string, origin string) {
	if slices.ContainsFunc(words, func(w string) bool { return w[0] != '"' && strings.ContainsAny(w, "“”„‟‘’«»") }) {
		p.warn(e.Place, `%s has curly quotes, which become part of its data: write straight ones, "`, e.Key())
	}
	target := catalog.Fold(e.Type.Target(e.Data[0]))
	if target == "" {
		return
	}
	written := words[len(words)-1]
	if !strings.Contains(written, ".") || dns.IsFqdn(written) {
		return
	}
	if name, _ := absolute(written, origin); name == target { // name is "" for data in the generic form
		p.targets = append(p.targets, relativeTarget{e.Place, written, target})
	}
}

// checkTargets warns of targets that probably lack their final dot. A relative target with dots is fine if the file has that name,
// or a wildcard or delegation that covers it.
func (p *parser) checkTargets() {
	if len(p.targets) == 0 {
		return
	}
	owners := make(map[string]bool, len(p.Entries))
	for _, e := range p.Entries {
		owners[e.Name] = true
	}
	for _, t := range p.targets {
		twice := dnszone.Within(catalog.Fold(t.written)+".", p.Zone)
		if twice || !p.leadsToRecords(t.name, owners) {
			p.warn(t.at, "the target %s becomes %s: check whether it lacks the final dot", t.written, dnszone.Display(t.name))
		}
	}
}

// leadsToRecords reports whether the file has name, or a wildcard, delegation or DNAME record that covers it.
func (p *parser) leadsToRecords(name string, owners map[string]bool) bool {
	for above := range dnszone.Upwards(name) {
		if above == p.Zone { // a wildcard at the apex would excuse every target
			break
		}
		has := func(t dnszone.Type) bool { return p.byKey[dnszone.Key{Name: above, Type: t}] != nil }
		if has(dnszone.NS) || has(dnszone.DNAME) || owners["*."+above] {
			return true
		}
	}
	return owners[name]
}
