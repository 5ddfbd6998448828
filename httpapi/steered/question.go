package steered

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/filter"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// digest identifies a question or the content of a result.
type digest [sha256.Size]byte

// Form is the shape of a response. All forms but Shares belong to the steered port.
type Form uint8

const (
	Shares   Form = iota // ?steered on the ordinary ports
	Health               // /v1/health/service/NAME and /v1/health/connect/NAME
	Catalog              // /v1/catalog/service/NAME
	Services             // /v1/catalog/services
	Checks               // /v1/health/state/any
	listed               // one name of a listing
)

// CoversAll reports whether the response is about all names of the local datacenter.
func (f Form) CoversAll() bool { return f == Services || f == Checks }

// question holds all request parameters that affect the result.
type question struct {
	Form                Form
	Service, Datacenter string
	Connect             bool
	Token               string
	Client              steer.Client

	Tags     []string
	Switches []string // tags that an instance must have after the lending; see isSwitch
	NodeMeta map[string]string
	Filter   string
	Passing  bool // ?passing

	OnlyPassing, Translate bool // the agent's settings

	translator edge.Translator
	key        digest
	reader     *acl.Principal // replaces Token in the questions of a listing
	missed     []lookup       // the lookups of a listed name that have just failed; see Handler.find

	// Filter is compiled for the type that the route returns on the ordinary ports.
	filter      *filter.Filter[*catalog.Instance]
	flatFilter  *filter.Filter[*catalog.ServiceNode]
	checkFilter *filter.Filter[*catalog.Check]
}

// compile sets the filter and the key.
func (q *question) compile(ctx context.Context) (err error) {
	q.key = sha256.Sum256(fmt.Appendf(nil, "%#v", *q)) // %#v is unambiguous: it quotes strings and sorts maps
	switch q.Form {
	case Catalog, Services:
		q.flatFilter, err = filter.Compile[*catalog.ServiceNode](ctx, q.Filter)
	case Checks:
		q.checkFilter, err = filter.Compile[*catalog.Check](ctx, q.Filter)
	default:
		q.filter, err = filter.Compile[*catalog.Instance](ctx, q.Filter)
	}
	return err
}

// narrows reports whether q filters the instances by tags, node metadata or an expression. A filtered request is steered like a DNS
// name with a tag.
func (q *question) narrows() bool { return len(q.Tags) > 0 || len(q.NodeMeta) > 0 || q.Filter != "" }

// matching returns the instances that the question selects, whatever their health.
func (q *question) matching(t *cpu.Turn, all []*catalog.Instance) ([]*catalog.Instance, error) {
	var kept []*catalog.Instance
	for _, i := range all {
		if !q.selectsNode(i.Node) || !hasTags(i, q.Tags) {
			continue
		}
		match, err := q.filter.Scan(t, i)
		if q.flatFilter != nil {
			match, err = q.flatFilter.Scan(t, i.Flat())
		}
		if err != nil {
			return nil, err
		}
		if match {
			kept = append(kept, i)
		}
	}
	return kept, nil
}

func (q *question) selectsNode(n *catalog.Node) bool {
	for key, want := range q.NodeMeta {
		if have, ok := n.Meta[key]; !ok || have != want {
			return false
		}
	}
	return true
}

func hasTags(i *catalog.Instance, tags []string) bool {
	return !slices.ContainsFunc(tags, func(tag string) bool { return !i.HasTag(tag) })
}

// withTags returns the instances that have all the tags, in a new slice.
func withTags(all []*catalog.Instance, tags []string) []*catalog.Instance {
	return slices.DeleteFunc(slices.Clone(all), func(i *catalog.Instance) bool { return !hasTags(i, tags) })
}

// asked returns the datacenter that the question is about.
func (q *question) asked() string { return cmp.Or(q.Datacenter, q.Client.Datacenter) }

// isOwn reports whether an instance is of the asked service.
func (q *question) isOwn(i *catalog.Instance) bool {
	if q.Connect {
		return catalog.EqualFold(i.Service.MeshService(), q.Service)
	}
	return catalog.EqualFold(i.Service.Name, q.Service)
}

// isLocal reports whether a datacenter is the agent's own.
func (q *question) isLocal(datacenter string) bool {
	return catalog.EqualFold(datacenter, q.Client.Datacenter)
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
