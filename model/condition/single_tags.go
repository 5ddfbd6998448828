package condition

import (
	"fmt"
	"strings"
)

// SingleTags is the body of GET /v1/health/single-tags.
type SingleTags struct {
	Tags []SingleTag
	// Uncounted lists the datacenters that answer, but of which the leader has no full copy.
	Uncounted []string `json:",omitempty"`
	// Omitted is the number of services beyond the limit.
	Omitted int `json:",omitempty"`
}

// SingleTag lists the healthy instances in the federation that have a tag which only one should have.
type SingleTag struct {
	Service, Tag string
	Count        int
	Instances    []SingleInstance // the first few
}

type SingleInstance struct {
	Datacenter string
	Node       string `json:",omitempty"` // empty if the token may not read it
}

// Conditions reports each tag that several instances have.
func (s SingleTags) Conditions() (l List) {
	for _, t := range s.Tags {
		if t.Count < 2 {
			continue
		}
		var places []string
		for _, i := range t.Instances {
			if places = append(places, "one in "+i.Datacenter); i.Node != "" {
				places[len(places)-1] = fmt.Sprintf("%s (%s)", i.Node, i.Datacenter)
			}
		}
		l.Add(TwoPrimaries.About(t.Service), "%d instances of %s have the single tag %q: %s", t.Count, t.Service, t.Tag, strings.Join(places, ", "))
	}
	if len(s.Uncounted) > 0 {
		l.Add(SingleTagsUncounted, "instances with a single tag are not counted in %s, of which the leader has no full copy", strings.Join(s.Uncounted, ", "))
	}
	if s.Omitted > 0 {
		l.Add(SingleTagsUncounted.Detailed("remove Meta.single from the policies that need it least"),
			"the single tags of %d services are not counted, because too many services have one", s.Omitted)
	}
	return l
}
