package server

import (
	"consul.internal/model/configentry"
)

// activated returns a copy of e that is Active if e has settings for connections and all servers can store the mark.
func (s *Server) activated(e *configentry.Entry) *configentry.Entry {
	if e == nil {
		return nil
	}
	out := *e
	out.Active = e.Routes() && s.store.CanWritePolicies() == nil
	return &out
}
