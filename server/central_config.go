package server

import (
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
	"github.com/hashicorp/go-memdb"
)

// centralConfig merges proxy-defaults and service-defaults into registered proxies and gateways.
// Its index field tracks the highest raft index among the services and entries read.
type centralConfig struct {
	s     *Server
	ws    memdb.WatchSet
	index uint64
}

func (c *centralConfig) entry(kind, name string) *configentry.Entry {
	index, e := c.s.Store.State().ConfigEntries().Get(c.ws, kind, name)
	c.index = max(c.index, index)
	return e
}

func (c *centralConfig) instances(list []*catalog.Instance) []*catalog.Instance {
	out := make([]*catalog.Instance, len(list))
	for i, inst := range list {
		out[i] = inst
		if merged := configentry.Merge(inst.Service, c.entry); merged != inst.Service {
			other := *inst
			other.Service = merged
			out[i] = &other
		}
	}
	return out
}

func (c *centralConfig) services(list []*catalog.Service) []*catalog.Service {
	out := make([]*catalog.Service, len(list))
	for i, svc := range list {
		out[i] = configentry.Merge(svc, c.entry)
	}
	return out
}
