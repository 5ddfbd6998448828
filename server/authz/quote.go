package authz

import (
	"errors"
	"slices"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

// This file decides which names a warning, an error or a preview may include. A caller may learn that its change conflicts with an
// unreadable object, but not that object's name. A nil Filter may read nothing.

func (v *Filter) quotes(r acl.Resource, name string) bool { return v != nil && v.MayRead(r, name) }

// QuotesService reports whether a message to the caller may name the service or quote its config entries.
func (v *Filter) QuotesService(name string) bool { return v.quotes(acl.Service, name) }

// QuotesZone reports whether a message to the caller may quote the records of a DNS zone. name must be canonical.
func (v *Filter) QuotesZone(name string) bool { return v.quotes(acl.DNSZone, dnszone.Display(name)) }

// QuotedNodes returns the node names that a message to the caller may include.
func (v *Filter) QuotedNodes(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !v.quotes(acl.Node, name) })
}

// Conceal replaces err with a generic error if it names a service that the token may not read. Any other err, including nil, is
// returned unchanged.
func (v *Filter) Conceal(err error) error {
	r, ok := errors.AsType[*configentry.Refusal](err)
	if !ok || !slices.ContainsFunc(r.Services, func(service string) bool { return !v.QuotesService(service) }) {
		return err
	}
	return fault.Newf(fault.Invalid, "the change conflicts with the config entries of a service that the token may not read: "+
		"repeat it with service:read for all services to see why")
}
