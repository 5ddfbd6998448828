package authdns

import (
	"slices"

	"consul.internal/model/catalog"
)

// This file has the parts of a service's name that select a named port or one instance.

const (
	labelPort = "port"
	idSuffix  = ".id"
)

// cutPort splits "<port>.port" off the labels after the keyword "service". A datacenter named "port" has no label before it.
func cutPort(where []string) (port string, rest []string) {
	if len(where) < 2 || where[1] != labelPort {
		return "", where
	}
	return where[0], where[2:]
}

// namesPort reports whether the keyword at a position is the name of a port, as in web.service.query.port. If there is a
// datacenter named "port", it stays a keyword wherever that gives a valid name.
func (z *Zone) namesPort(labels []string, at int) bool {
	where := labels[at+1:]
	if at == 0 || labels[at-1] != labelService || len(where) == 0 || where[0] != labelPort {
		return false
	}
	if _, valid := parseDatacenter(where); !valid {
		return true
	}
	return !z.isDatacenter(labelPort)
}

// parsePortParent parses the names above those of a named port: [<port>.]port[.<dc>[.dc]].
func (n *Name) parsePortParent(labels []string) bool {
	port, rest := cutPort(labels)
	if port == "" {
		if labels[0] != labelPort || len(labels) == 2 && labels[1] == labelDC {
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

// withID returns the meaning of <id>.id for the instances of a service: a tag if one of them has it, and otherwise an ID.
// It is also a tag if no instance has that ID, because a failover target may have the tag.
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

// SelectsID reports whether the name means those instances of a service that have its ID.
func (n Name) SelectsID(insts []*catalog.Instance) bool { return n.among(insts).ID != "" }

func (n *Name) hasID(i *catalog.Instance) bool { return catalog.EqualFold(i.Service.ID, n.ID) }

// lacksPort reports whether the name asks for a named port that an instance does not have.
func (n *Name) lacksPort(i *catalog.Instance) bool {
	return n.PortName != "" && i.Service.Ports.Named(n.PortName).Port == 0
}
