package httpapi

import (
	"context"

	"consul.internal/federation/setupcheck"
	"consul.internal/httpapi/situation"
)

// situation returns the reader behind /v1/agent/status and the Overview of the web UI.
func (s *Server) situation() *situation.Reader {
	d := &s.deps
	r := &situation.Reader{
		Base: s.Base, Members: func(wan bool) []Member { return d.Pool.Members(wan) }, Survey: d.Steered.Survey,
		FullCopies: d.FullCopies, Sources: d.Sources.List, DNSState: d.DNSState, DNS: d.DNS, Tokens: d.ReviewTokens, Enrolment: d.Enrolment,
		Configuration: d.Configuration, SteeredPort: d.Steered.PortStatus, CPU: d.CPU, Setup: d.Setup, Exposure: d.Exposure,
		Shortages: d.Shortages, Registrations: d.Registrations,
	}
	if d.Setup == nil {
		r.Setup = func(context.Context) setupcheck.Facts { return setupcheck.Facts{} }
	}
	if d.DNS != nil {
		r.ParseName, r.Traffic, r.Failing = d.DNS.Parse, d.DNS.Traffic, d.DNS.Failing
	}
	return r
}
