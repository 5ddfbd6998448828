package enrolops

import (
	"encoding/json"
	"slices"

	"github.com/hashicorp/go-memdb"

	"consul.internal/model/generic"
	"consul.internal/model/trust"
)

// WithPresentServices returns the records of machines with the services that their agents' tokens may register now, in place of those
// of their invitations. A server of another site gets no services, because only that site has its token. The index is that of the
// tokens, which ws then watches.
func (s *Ops) WithPresentServices(ws memdb.WatchSet, records []*generic.Object) (index uint64, _ []*generic.Object) {
	index = s.Store.State().ACLs(ws).TokenIndex()
	now, out := s.Store.State().ACLs(nil), slices.Clone(records)
	for i, record := range records {
		var m trust.Machine
		if json.Unmarshal(record.Value, &m) != nil {
			continue // the reader reports it
		}
		var services []string
		if t := now.Token(m.Accessors.Agent); t != nil && m.Site.Datacenter == s.Config.Datacenter { // a branch could name any token
			for _, identity := range t.ServiceIdentities {
				services = append(services, identity.ServiceName)
			}
		}
		slices.Sort(services)
		if !slices.Equal(services, m.Services) {
			m.Services, out[i] = services, new(*record)
			out[i].Value, _ = json.Marshal(m) // cannot fail: m was decoded from JSON
		}
	}
	return index, out
}
