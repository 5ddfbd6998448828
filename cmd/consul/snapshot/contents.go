package snapshot

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/cmd/consul/dryrun"
	"consul.internal/internal/snapfile"
	"consul.internal/model/catalog"
	"consul.internal/model/dnszone"
)

// contents is what a full restore compares between the archive and the present state.
type contents struct {
	snapfile.Summary
	datacenter string
	drains     map[string]*catalog.Drain // the drains that have not ended, by ID
	tokens     map[string]string         // accessor IDs by secret
	keys       map[string]bool           // names of TSIG keys
}

func readContents(archive io.Reader) (c contents, err error) {
	c = contents{drains: map[string]*catalog.Drain{}, tokens: map[string]string{}, keys: map[string]bool{}}
	c.Summary, err = snapfile.Summarize(archive, c.add)
	return c, err
}

// add skips a record that it cannot decode, because the servers decide whether an archive is valid.
func (c *contents) add(rec snapfile.Record) {
	switch rec.Table {
	case "nodes":
		var n catalog.Node
		if rec.Decode(&n) == nil && (c.datacenter == "" || n.Meta[catalog.VersionMetaKey] != "") {
			c.datacenter = cmp.Or(n.Datacenter, c.datacenter)
		}
	case "drains":
		var d catalog.Drain
		if rec.Decode(&d) == nil && time.Now().Before(d.Until) {
			c.drains[d.ID] = &d
		}
	case "acl-tokens":
		var t acl.Token
		if rec.Decode(&t) == nil {
			c.tokens[t.SecretID] = t.AccessorID
		}
	case "dns-keys":
		var k dnszone.TSIGKey
		if rec.Decode(&k) == nil {
			c.keys[dnszone.Display(k.Name)] = true
		}
	}
}

// sideEffects returns the effects of a full restore that the record counts do not show.
func (r *restorer) sideEffects(archive, present contents) (all []string) {
	if archive.datacenter != "" && present.datacenter != "" && !catalog.EqualFold(archive.datacenter, present.datacenter) {
		all = append(all, fmt.Sprintf("the archive is of datacenter %s, but this is datacenter %s: check the file, -datacenter and -http-addr",
			archive.datacenter, present.datacenter))
	}
	for _, id := range onlyIn(present.drains, archive.drains) {
		all = append(all, fmt.Sprintf("this ends the drain of %s, whose instances return to the answers", present.drains[id].Selection()))
	}
	for _, id := range onlyIn(archive.drains, present.drains) {
		d := archive.drains[id]
		all = append(all, fmt.Sprintf("this starts the archive's drain of %s, until %s", d.Selection(), d.Until.UTC().Format(time.RFC3339)))
	}
	if keys := onlyIn(present.keys, archive.keys); len(keys) > 0 {
		all = append(all, "this deletes TSIG keys: "+strings.Join(keys, ", "))
	}
	var accessors []string
	for _, secret := range onlyIn(present.tokens, archive.tokens) {
		accessors = append(accessors, present.tokens[secret])
	}
	return append(all, r.tokenRisks(accessors)...)
}

func (r *restorer) tokenRisks(deleted []string) []string {
	if len(deleted) == 0 {
		return nil
	}
	return dryrun.TokenRisks(dryrun.TokenUsers(r.agent), "deletes", deleted...)
}

// onlyIn returns the sorted keys of a that b lacks.
func onlyIn[T any](a, b map[string]T) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a)), func(key string) bool {
		_, both := b[key]
		return both
	})
}
