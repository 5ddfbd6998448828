package authdns

import (
	"context"
	"slices"

	"consul.internal/model/catalog"
)

// This file parses the labels of a service name that select a named port or a single instance.

const (
	labelPort = "port"
	idSuffix  = ".id"
)

// cutPort removes a leading "<port>.port" from the labels that come after the keyword "service". A "port" label in first position
// is left alone, because it names a datacenter.
func cutPort(where []string) (port string, rest []string) {
	if len(where) < 2 || where[1] != labelPort {
		return "", where
	}
	return where[0], where[2:]
}

// namesPort reports whether labels[at] is a port name although it looks like a keyword, as "query" does in web.service.query.port.
// That name is ambiguous if a datacenter is called "port". In an ambiguous name, the label counts as a keyword.
func (z *Zone) namesPort(labels []string, at int) bool {
	where := labels[at+1:]
	if at == 0 || labels[at-1] != labelService || len(where) == 0 || where[0] != labelPort {
		return false
	}
	if _, valid := parseDatacenter(where); !valid {
		return true
	}
	return !z.isDatacenter(context.Background(), labelPort)
}

// parsePortParent parses the empty non-terminals above a named-port name: [<port>.]port[.<dc>[.dc]].
func (n *Name) parsePortParent(labels []string) bool {
	port, rest := cutPort(labels)
	if port == "" {
		if labels[0] != labelPort || (len(labels) == 2 && labels[1] == labelDC) {
			return false
		}
		rest = labels[1:]
	}
	dc, ok := parseDatacenter(rest)
	if ok {
		n.Kind, n.Datacenter, n.PortName = Empty, dc, port
	}
	return ok
}

// withID decides whether the prefix <id>.id is a service ID or a tag, and clears n.Tag or n.ID accordingly. The prefix is an ID
// only if some instance has that ID and none has that tag. A prefix that matches nothing stays a tag, because a failover target may
// have the tag.
func (n Name) withID(insts []*catalog.Instance) Name {
	if n.ID == "" || n.Tag == "" {
		return n
	}
	if slices.ContainsFunc(insts, n.hasID) && !slices.ContainsFunc(insts, func(i *catalog.Instance) bool { return i.HasTag(n.Tag) }) {
		n.Tag = ""
	} else {
		n.ID = ""
	}
	return n
}

// SelectsID reports whether n selects among insts by service ID rather than by tag.
func (n Name) SelectsID(insts []*catalog.Instance) bool { return n.among(insts).ID != "" }

func (n *Name) hasID(i *catalog.Instance) bool { return catalog.EqualFold(i.Service.ID, n.ID) }

// lacksPort reports whether the name asks for a named port that an instance does not have.
func (n *Name) lacksPort(i *catalog.Instance) bool {
	return n.PortName != "" && i.Service.Ports.Named(n.PortName).Port == 0
}
