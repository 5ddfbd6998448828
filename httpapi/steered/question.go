package steered

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// digest identifies a question or the content of a result.
type digest [sha256.Size]byte

// question holds all request parameters that affect the result.
type question struct {
	Service, Datacenter string
	Connect             bool
	Token               string
	Client              steer.Client

	Tags     []string
	NodeMeta map[string]string
	Filter   string
	Passing  bool // ?passing

	OnlyPassing, Translate bool // the agent's settings

	translator edge.Translator
	filter     *filter.Filter[*catalog.Instance]
	key        digest
}

// compile sets the filter and the key.
func (q *question) compile() (err error) {
	q.key = sha256.Sum256(fmt.Appendf(nil, "%#v", *q)) // %#v is unambiguous: it quotes strings and sorts maps
	q.filter, err = filter.New[*catalog.Instance](q.Filter)
	return err
}

// narrows reports whether q filters the instances by tags, node metadata or an expression. A filtered request is steered like a DNS
// name with a tag.
func (q *question) narrows() bool { return len(q.Tags) > 0 || len(q.NodeMeta) > 0 || q.Filter != "" }

// matching returns the instances that the question selects, whatever their health.
func (q *question) matching(all []*catalog.Instance) ([]*catalog.Instance, error) {
	return filter.Slice(q.filter, slices.DeleteFunc(slices.Clone(all), func(i *catalog.Instance) bool {
		for key, want := range q.NodeMeta {
			if have, ok := i.Node.Meta[key]; !ok || have != want {
				return true
			}
		}
		return slices.ContainsFunc(q.Tags, func(tag string) bool { return !i.HasTag(tag) })
	}))
}

// withoutLastResort returns a copy of the stored traffic policy with LastResort cleared, because ?passing must never return a
// failing instance.
func withoutLastResort(_ string, stored *catalog.Policy) *catalog.Policy {
	if stored == nil {
		return nil
	}
	p := *stored
	p.LastResort = ""
	return &p
}
