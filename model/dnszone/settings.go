package dnszone

import (
	"fmt"
	"net/netip"
	"slices"

	"consul.internal/internal/fault"
)

// Settings say how a zone is served.
type Settings struct {
	// FallThrough sends the names that the zone lacks to the recursors.
	FallThrough bool     `cbor:",omitempty"`
	Transfer    Transfer `cbor:",omitzero"`
	Forward     Forward  `cbor:",omitzero" json:",omitzero" level:"8"`
	Source      Source   `cbor:",omitzero" json:",omitzero" level:"8"`
}

// ZoneType says where the answers of a zone come from.
type ZoneType string

const (
	Writable  ZoneType = "writable"  // from the records that users write
	Forwarded ZoneType = "forwarded" // from other servers, at each query
	Secondary ZoneType = "secondary" // from a copy of another server's records
)

// Type returns the type of a zone with these settings.
func (s Settings) Type() ZoneType {
	switch {
	case len(s.Forward.Servers)+len(s.Forward.Datacenters) > 0:
		return Forwarded
	case len(s.Source.Primaries) > 0:
		return Secondary
	}
	return Writable
}

// Transfer lists the secondaries of a zone. A TSIG key may permit transfers too.
type Transfer struct {
	Allow     []string `cbor:",omitempty" json:",omitempty"` // networks that need no key, such as "10.0.0.0/24"
	Notify    []string `cbor:",omitempty" json:",omitempty"` // addresses with ports
	NotifyKey string   `cbor:",omitempty" json:",omitempty"` // name of the key that signs NOTIFY messages
}

// maxSecondaries limits each list of a Transfer.
const maxSecondaries = 64

// appendTo appends the settings to b, as input for the zone's fingerprint. A new field must append nothing while it is zero, so
// that existing fingerprints stay the same.
func (s Settings) appendTo(b []byte) []byte {
	b = fmt.Appendf(b, "%t %q %q %q", s.FallThrough, s.Transfer.Allow, s.Transfer.Notify, s.Transfer.NotifyKey)
	if s.Type() == Forwarded {
		b = fmt.Appendf(b, " forward %q", s.Forward)
	}
	return b
}

// Same reports whether two normalized settings are equal.
func (s Settings) Same(o Settings) bool {
	return slices.Equal(s.appendTo(nil), o.appendTo(nil)) && s.Source.Same(o.Source)
}

// normalized validates the settings and returns their canonical form. A bare address becomes a network in Transfer.Allow, and gets
// port 53 in Transfer.Notify.
func (s Settings) normalized() (out Settings, err error) {
	if s.Type() == Forwarded {
		if !(Settings{FallThrough: s.FallThrough, Transfer: s.Transfer}).Same(Settings{}) || len(s.Source.Primaries) > 0 {
			return out, fault.Newf(fault.Invalid, "a forwarded zone has no records, so it cannot fall through, be transferred or have a primary")
		}
		out.Forward, err = s.Forward.normalized()
		return out, err
	}
	out.FallThrough = s.FallThrough
	if out.Source, err = s.Source.normalized(); err != nil {
		return out, err
	}
	if max(len(s.Transfer.Allow), len(s.Transfer.Notify)) > maxSecondaries {
		return out, fault.Newf(fault.Invalid, "Transfer.Allow and Transfer.Notify may have at most %d entries each", maxSecondaries)
	}
	for _, text := range s.Transfer.Allow {
		p, err := netip.ParsePrefix(text)
		if a, single := netip.ParseAddr(text); single == nil {
			p, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		if err != nil {
			return out, fault.Newf(fault.Invalid, "Transfer.Allow: %.100q is not an address or a network such as 10.0.0.0/24", text)
		}
		out.Transfer.Allow = append(out.Transfer.Allow, p.Masked().String())
	}
	for _, text := range s.Transfer.Notify {
		to, err := netip.ParseAddrPort(text)
		if a, single := netip.ParseAddr(text); single == nil {
			to, err = netip.AddrPortFrom(a, 53), nil
		}
		if err != nil || to.Port() == 0 || to.Addr().IsUnspecified() || to.Addr().IsMulticast() {
			return out, fault.Newf(fault.Invalid, "Transfer.Notify: %.100q is not an address such as 10.0.0.5 or 10.0.0.5:5353", text)
		}
		out.Transfer.Notify = append(out.Transfer.Notify, to.String())
	}
	if s.Transfer.NotifyKey != "" {
		out.Transfer.NotifyKey, err = ParseName(s.Transfer.NotifyKey)
	}
	return out, err
}
