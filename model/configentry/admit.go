package configentry

import (
	"fmt"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Admit validates a user's change before the leader proposes it. The put argument is the
// prepared entry, or nil if the entry is being deleted.
//
// These rules are separate from Prepare and Check because earlier releases stored entries that
// violate them, and such entries must still be replayed and replicated.
func Admit(s Set, kind, name string, put *Entry) error {
	if kind == KindServiceDefaults && put != nil {
		if p := put.Body.ServiceDefaults.Protocol; !validProtocol(p) {
			return fault.Newf(fault.Invalid, "invalid value for protocol: %.64q; use tcp, http, http2 or grpc", p)
		}
		if err := checkUpstreamRates(put.Meta); err != nil {
			return err
		}
	}
	switch {
	case kind == KindServiceIntentions && put != nil:
		if err := put.Body.ServiceIntentions.admit(name); err != nil {
			return fault.With(fault.Invalid, err)
		}
		return checkLayer7(s, put)
	case (kind == KindTrafficPolicy || kind == KindServiceResolver) && put != nil:
		return checkSplitLoop(overlaySet{s, kind, name, put}, name)
	case kind == KindServiceDefaults || kind == KindProxyDefaults:
		for e := range s.List(KindServiceIntentions) {
			if err := checkLayer7(overlaySet{s, kind, name, put}, e); err != nil && checkLayer7(s, e) == nil {
				return err
			}
		}
	}
	return nil
}

// overlaySet is a Set that overrides one entry in Get.
type overlaySet struct {
	Set
	kind, name string
	entry      *Entry
}

func (r overlaySet) Get(kind, name string) *Entry {
	if kind == r.kind && catalog.EqualFold(name, r.name) {
		return r.entry
	}
	return r.Set.Get(kind, name)
}

func checkLayer7(s Set, e *Entry) error {
	if !slices.ContainsFunc(e.Body.ServiceIntentions.Sources, func(src *Source) bool { return len(src.Permissions) > 0 }) {
		return nil
	}
	if p := Protocol(s, e.Name); !protocolOfHTTP(p) {
		return refuse([]string{e.Name},
			"service %q has protocol %q, which is incompatible with L7 intentions permissions: "+
				"its service-defaults need the protocol http, http2 or grpc", e.Name, p)
	}
	return nil
}

// DropIDs clears the IDs and timestamps that the legacy intention endpoints set on the sources.
func (s *ServiceIntentions) DropIDs() {
	for _, src := range s.Sources {
		if src != nil {
			src.LegacyID, src.LegacyCreateTime, src.LegacyUpdateTime = "", nil, nil
		}
	}
}

func (s *ServiceIntentions) admit(destination string) error {
	if err := checkIntentionName(destination); err != nil {
		return fmt.Errorf("Name: %w", err)
	}
	seen := map[[2]string]bool{}
	for i, src := range s.Sources {
		if err := checkIntentionName(src.Name); err != nil {
			return fmt.Errorf("Sources[%d].Name: %w", i, err)
		}
		key := [2]string{src.Peer, catalog.Fold(src.Name)}
		switch {
		case seen[key]:
			return fmt.Errorf("Sources[%d] defines %q more than once: upper and lower case are equal", i, src.Name)
		case strings.Contains(src.Peer, "*"):
			return fmt.Errorf("Sources[%d].Peer: cannot use wildcard '*' in peer; name one peer", i)
		case src.SamenessGroup != "":
			return fmt.Errorf("Sources[%d].SamenessGroup: sameness groups are an enterprise-only feature; remove the field", i)
		}
		seen[key] = true
		for j, p := range src.Permissions {
			if err := p.HTTP.admit(); err != nil {
				return fmt.Errorf("Sources[%d].Permissions[%d].%w", i, j, err)
			}
		}
	}
	return nil
}

func checkIntentionName(name string) error {
	switch {
	case name != "*" && strings.Contains(name, "*"):
		return fmt.Errorf("wildcard character '*' cannot be used with partial values")
	case len(name) > maxName:
		return fmt.Errorf("the service name has %d bytes; the maximum is %d", len(name), maxName)
	case !catalog.Printable(name):
		return fmt.Errorf("the service name %q contains a control character: remove it", name)
	}
	return nil
}

func (h *PermissionHTTP) admit() error {
	if h == nil {
		return fmt.Errorf("HTTP is required: each permission needs a path, Header or Methods to match")
	}
	if countSet(h.PathExact, h.PathPrefix, h.PathRegex)+len(h.Header)+len(h.Methods) == 0 {
		return fmt.Errorf("HTTP should not be empty: set PathExact, PathPrefix, PathRegex, Header or Methods")
	}
	if path := h.PathExact + h.PathPrefix; path != "" && path[0] != '/' {
		return fmt.Errorf("HTTP: the path doesn't start with '/': %q", path)
	}
	for i, f := range h.Header {
		tests := countSet(f.Exact, f.Prefix, f.Suffix, f.Contains, f.Regex)
		if f.Present {
			tests++
		}
		switch {
		case f.Name == "":
			return fmt.Errorf("HTTP.Header[%d] missing required Name field", i)
		case tests != 1:
			return fmt.Errorf("HTTP.Header[%d] should only contain one of Present, Exact, Prefix, Suffix, Contains, or Regex", i)
		case f.IgnoreCase && (f.Present || f.Regex != ""):
			return fmt.Errorf("HTTP.Header[%d] should set one of Exact, Prefix, Suffix, or Contains when using IgnoreCase", i)
		}
	}
	for i, m := range h.Methods {
		if !slices.Contains([]string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "CONNECT", "OPTIONS", "TRACE"}, m) {
			return fmt.Errorf("HTTP.Methods contains an invalid method %q: use one such as GET or POST, in upper case", m)
		}
		if slices.Contains(h.Methods[:i], m) {
			return fmt.Errorf("HTTP.Methods contains %q more than once: keep one", m)
		}
	}
	return nil
}
