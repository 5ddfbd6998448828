package doctor

import (
	"context"
	"iter"
	"maps"

	"github.com/hashicorp/consul/api"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/configentry"
)

// maxChains is the maximum number of faults that longChains reports.
const maxChains = 10

// longChains reports config entries whose chain of splits and redirects is too long for DNS to resolve completely.
func (p *checker) longChains(ctx context.Context) {
	if !p.hasLeader {
		return
	}
	texts := configentry.Overreaches(p.entries(ctx, configentry.KindTrafficPolicy, configentry.KindServiceResolver))
	for _, text := range texts[:min(len(texts), maxChains)] {
		p.found.Add(condition.ChainTooLong, "%s", text)
	}
}

// entries returns the config entries of some kinds. It reports and leaves out the kinds that it cannot read.
func (p *checker) entries(ctx context.Context, kinds ...string) entrySet {
	set := entrySet{}
	for _, kind := range kinds {
		var entries []*configentry.Entry
		if _, err := p.client.Raw().Query("/v1/config/"+kind, &entries, (&api.QueryOptions{AllowStale: true}).WithContext(ctx)); err != nil {
			p.unchecked("routing", "the entries of the kind "+kind, err)
			continue
		}
		set[kind] = map[string]*configentry.Entry{}
		for _, e := range entries {
			set[kind][catalog.Fold(e.Name)] = e
		}
	}
	return set
}

// entrySet is a configentry.Set, by kind and case-folded name.
type entrySet map[string]map[string]*configentry.Entry

func (s entrySet) Get(kind, name string) *configentry.Entry { return s[kind][catalog.Fold(name)] }

func (s entrySet) List(kind string) iter.Seq[*configentry.Entry] { return maps.Values(s[kind]) }
