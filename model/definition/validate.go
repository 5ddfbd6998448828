package definition

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// Limits on node and service metadata, which every agent that serves DNS keeps in memory.
const (
	maxMetaPairs = 64
	maxMetaKey   = 128 // bytes
	maxMetaValue = 512 // bytes
)

// maxWeight is the largest weight of an SRV record (RFC 2782).
const maxWeight = 65535

// KindProxy is the service kind of a sidecar proxy.
const KindProxy = "connect-proxy"

// Validate returns the first error in the service definition, or nil. The service's checks must
// be validated separately with ValidateCheck.
func (s *Service) Validate() error {
	if wrong := s.errors(); len(wrong) > 0 {
		return fault.With(fault.Invalid, wrong[0])
	}
	return nil
}

// ValidateNames rejects control characters in the service's name, tags and ID, since they could
// forge log lines or manipulate a terminal. It is separate from Validate because registrations
// saved by earlier releases may contain such characters.
func (s *Service) ValidateNames() error {
	if err := printable("service name", s.Name); err != nil {
		return err
	}
	for _, tag := range s.Tags {
		if err := printable("service tag", tag); err != nil {
			return err
		}
	}
	return printable("service ID", s.ID)
}

// ValidateCheckNames rejects control characters in the name and ID of a check.
func ValidateCheckNames(d *Check) error {
	return cmp.Or(printable("check name", d.Name), printable("check ID", d.ID))
}

func printable(what, name string) error {
	if catalog.Printable(name) {
		return nil
	}
	return fault.Newf(fault.Invalid, "Invalid %s %q: it contains a control character", what, name)
}

// errors returns every validation error in s, of which Validate reports the first.
func (s *Service) errors() (wrong []error) {
	fail := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	fail(s.Name == "", "Missing service name")
	fail(isUnspecified(s.Address), "Invalid service address %q: it must be an address that other machines can reach", s.Address)
	fail(s.Port < 0 || s.Port > 65535, "Invalid service port %d: it must be between 0 and 65535", s.Port)
	if err := s.Ports.Validate(s.Port); err != nil {
		fail(true, "Invalid service ports: %w", err)
	}
	fail(s.SocketPath != "" && (s.Port != 0 || s.Address != ""),
		"Invalid service: SocketPath cannot be given together with Port or Address")
	fail(s.Kind == KindProxy && s.Proxy.DestinationServiceName == "",
		"Validation failed: Proxy.DestinationServiceName must be non-empty for Connect proxy services")
	for _, tag := range slices.Sorted(maps.Keys(s.TaggedAddresses)) {
		p := s.TaggedAddresses[tag].Port
		fail(p < 0 || p > 65535, "Invalid port %d of tagged address %q: it must be between 0 and 65535", p, tag)
	}
	w := s.SRVWeights()
	fail(w.Passing < 1, "Invalid Weights: Passing must be greater than 0")
	fail(w.Warning < 0, "Invalid Weights: Warning must be greater or equal than 0")
	fail(w.Passing > maxWeight || w.Warning > maxWeight, "Invalid Weights: DNS Weight must be between 0 and %d", maxWeight)
	for _, m := range CheckMeta(s.Meta, "") {
		fail(true, "Invalid Service Meta: %s", m.Text)
	}
	return wrong
}

// ValidateCheck returns the first error in a check definition. d.ID must already be set.
func ValidateCheck(d *Check) error {
	if d.Name == "" {
		return fault.Newf(fault.Invalid, "Missing check name")
	}
	if d.ID == catalog.SerfHealth || IsMaintenance(d.ID) {
		return fault.Newf(fault.Invalid, "Check ID %q is reserved; choose another", d.ID)
	}
	if d.Status != "" && !d.Status.Valid() {
		return fault.Newf(fault.Invalid, "Bad check status %q: use passing, warning or critical", string(d.Status))
	}
	if err := d.Validate(); err != nil {
		return fault.Newf(fault.Invalid, "Invalid check: %w", err)
	}
	return nil
}

// IsMaintenance reports whether id identifies a node or service maintenance check.
func IsMaintenance(id string) bool {
	return id == catalog.NodeMaintenance || strings.HasPrefix(id, catalog.ServiceMaintenancePrefix)
}

// isUnspecified reports whether addr is an address such as 0.0.0.0, which clients cannot
// connect to.
func isUnspecified(addr string) bool {
	ip, err := netip.ParseAddr(strings.Trim(addr, "[]"))
	return err == nil && ip.IsUnspecified()
}

// metaKey matches valid metadata keys, which must be usable in filter expressions.
var metaKey = regexp.MustCompile(`^[A-Za-z0-9_-]+$`)

// MetaMistake describes a validation error in node or service metadata.
type MetaMistake struct {
	Key  string // "" for the metadata as a whole
	Text string
}

// CheckMeta returns the errors in meta, sorted by key. If reserved is non-empty, keys with that
// prefix are rejected.
func CheckMeta(meta map[string]string, reserved string) (wrong []MetaMistake) {
	if len(meta) > maxMetaPairs {
		wrong = append(wrong, MetaMistake{"", fmt.Sprintf("it cannot contain more than %d key/value pairs", maxMetaPairs)})
	}
	for _, k := range slices.Sorted(maps.Keys(meta)) {
		var why string
		switch {
		case k == "":
			why = "Key cannot be blank"
		case !metaKey.MatchString(k):
			why = "Key contains invalid characters"
		case len(k) > maxMetaKey:
			why = fmt.Sprintf("Key is too long (limit: %d characters)", maxMetaKey)
		case reserved != "" && strings.HasPrefix(k, reserved):
			why = fmt.Sprintf("Key prefix '%s' is reserved for internal use", reserved)
		case len(meta[k]) > maxMetaValue:
			why = fmt.Sprintf("Value is too long (limit: %d characters)", maxMetaValue)
		default:
			continue
		}
		wrong = append(wrong, MetaMistake{k, fmt.Sprintf("Couldn't load metadata pair ('%s', '%s'): %s", k, meta[k], why)})
	}
	return wrong
}

// Undiscoverable reports whether a service name is invalid as a DNS label, and returns the tags
// that are not valid DNS names. A tag with "=" is a setting for another program, such as Traefik, and is not meant for DNS.
func Undiscoverable(name string, tags []string) (bad bool, badTags []string) {
	for _, tag := range tags {
		if !catalog.ValidDNSName(tag) && !strings.Contains(tag, "=") {
			badTags = append(badTags, tag)
		}
	}
	return !catalog.ValidDNSLabel(name), badTags
}
