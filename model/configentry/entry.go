package configentry

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"consul.internal/internal/fault"
)

// The kinds of config entries.
const (
	KindServiceDefaults    = "service-defaults"
	KindProxyDefaults      = "proxy-defaults"
	KindServiceRouter      = "service-router"
	KindServiceSplitter    = "service-splitter"
	KindServiceResolver    = "service-resolver"
	KindIngressGateway     = "ingress-gateway"
	KindTerminatingGateway = "terminating-gateway"
	KindServiceIntentions  = "service-intentions"
	KindMesh               = "mesh"
	KindExportedServices   = "exported-services"
	KindSamenessGroup      = "sameness-group"
	KindAPIGateway         = "api-gateway"
	KindBoundAPIGateway    = "bound-api-gateway"
	KindHTTPRoute          = "http-route"
	KindTCPRoute           = "tcp-route"
	KindInlineCertificate  = "inline-certificate"
	KindFileCertificate    = "file-system-certificate"
	KindJWTProvider        = "jwt-provider"
	KindRequestLimit       = "control-plane-request-limit"
	KindTrafficPolicy      = "traffic-policy"  // Consul does not have this kind
	KindClientNetworks     = "client-networks" // Consul does not have this kind
)

// Fixed entry names for the kinds that allow only one entry.
const (
	ProxyDefaultsName    = "global"
	MeshName             = "mesh"
	ExportedServicesName = "default"
	ClientNetworksName   = "global"
)

// Entry is a config entry of any kind, identified by its Kind and Name.
type Entry struct {
	Kind string
	Name string
	Body Body
	Meta map[string]string `json:",omitempty"`
	// Hash is a digest of all user-settable fields, computed by Prepare.
	Hash        uint64 `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
	// Active enables the entry's splits, PrioritizeByLocality and LoadBalancer settings (see Routes). Release 0.2.0 stored these
	// settings but ignored them. Its entries stay inactive until they are rewritten, so that an upgrade does not move traffic.
	// Servers set Active on write, and the API does not show it.
	Active bool `json:",omitempty" level:"5"`
}

// Body is the content of an entry. Only the field for its kind is set.
type Body struct {
	ServiceDefaults    *ServiceDefaults    `json:",omitempty"`
	ProxyDefaults      *ProxyDefaults      `json:",omitempty"`
	ServiceRouter      *ServiceRouter      `json:",omitempty"`
	ServiceSplitter    *ServiceSplitter    `json:",omitempty"`
	ServiceResolver    *ServiceResolver    `json:",omitempty"`
	IngressGateway     *IngressGateway     `json:",omitempty"`
	TerminatingGateway *TerminatingGateway `json:",omitempty"`
	ServiceIntentions  *ServiceIntentions  `json:",omitempty"`
	Mesh               *Mesh               `json:",omitempty"`
	ExportedServices   *ExportedServices   `json:",omitempty"`
	APIGateway         *APIGateway         `json:",omitempty"`
	BoundAPIGateway    *BoundAPIGateway    `json:",omitempty"`
	HTTPRoute          *HTTPRoute          `json:",omitempty"`
	TCPRoute           *TCPRoute           `json:",omitempty"`
	InlineCertificate  *Certificate        `json:",omitempty"`
	FileCertificate    *Certificate        `json:",omitempty"`
	JWTProvider        *JWTProvider        `json:",omitempty"`
	TrafficPolicy      *TrafficPolicy      `json:",omitempty" level:"5"`
	ClientNetworks     *ClientNetworks     `json:",omitempty" level:"8"`
}

// definition is implemented by the bodies of all kinds.
type definition interface {
	// normalize converts the body's values to canonical form.
	normalize()
	// validate returns an error if a normalized body is invalid.
	validate(e *Entry) error
}

// kind provides access to the Body field for one kind of entry. Its get function returns nil
// if that field is unset.
type kind struct {
	get  func(*Body) definition
	make func(*Body) definition
	only func(*Body) // clears all other fields
}

func kindOf[T any, P interface {
	*T
	definition
}](field func(*Body) **T) kind {
	return kind{
		get: func(b *Body) definition {
			if p := *field(b); p != nil {
				return P(p)
			}
			return nil
		},
		make: func(b *Body) definition {
			p := new(T)
			*field(b) = p
			return P(p)
		},
		only: func(b *Body) {
			p := *field(b)
			*b = Body{}
			*field(b) = p
		},
	}
}

func kinds() map[string]kind {
	return map[string]kind{
		KindServiceDefaults:    kindOf(func(b *Body) **ServiceDefaults { return &b.ServiceDefaults }),
		KindProxyDefaults:      kindOf(func(b *Body) **ProxyDefaults { return &b.ProxyDefaults }),
		KindServiceRouter:      kindOf(func(b *Body) **ServiceRouter { return &b.ServiceRouter }),
		KindServiceSplitter:    kindOf(func(b *Body) **ServiceSplitter { return &b.ServiceSplitter }),
		KindServiceResolver:    kindOf(func(b *Body) **ServiceResolver { return &b.ServiceResolver }),
		KindIngressGateway:     kindOf(func(b *Body) **IngressGateway { return &b.IngressGateway }),
		KindTerminatingGateway: kindOf(func(b *Body) **TerminatingGateway { return &b.TerminatingGateway }),
		KindServiceIntentions:  kindOf(func(b *Body) **ServiceIntentions { return &b.ServiceIntentions }),
		KindMesh:               kindOf(func(b *Body) **Mesh { return &b.Mesh }),
		KindExportedServices:   kindOf(func(b *Body) **ExportedServices { return &b.ExportedServices }),
		KindAPIGateway:         kindOf(func(b *Body) **APIGateway { return &b.APIGateway }),
		KindBoundAPIGateway:    kindOf(func(b *Body) **BoundAPIGateway { return &b.BoundAPIGateway }),
		KindHTTPRoute:          kindOf(func(b *Body) **HTTPRoute { return &b.HTTPRoute }),
		KindTCPRoute:           kindOf(func(b *Body) **TCPRoute { return &b.TCPRoute }),
		KindInlineCertificate:  kindOf(func(b *Body) **Certificate { return &b.InlineCertificate }),
		KindFileCertificate:    kindOf(func(b *Body) **Certificate { return &b.FileCertificate }),
		KindJWTProvider:        kindOf(func(b *Body) **JWTProvider { return &b.JWTProvider }),
		KindTrafficPolicy:      kindOf(func(b *Body) **TrafficPolicy { return &b.TrafficPolicy }),
		KindClientNetworks:     kindOf(func(b *Body) **ClientNetworks { return &b.ClientNetworks }),
	}
}

// Kinds returns all kinds, sorted.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds())) }

// enterpriseOnly reports whether a kind exists only in Consul Enterprise.
func enterpriseOnly(kind string) bool { return kind == KindSamenessGroup || kind == KindRequestLimit }

// CheckKind returns an error if name is not a known config entry kind.
func CheckKind(name string) error {
	if _, ok := kinds()[name]; !ok && !enterpriseOnly(name) {
		return fault.Newf(fault.Invalid, "invalid config entry kind: %s", name)
	}
	return nil
}

func (e *Entry) definition() definition {
	k, ok := kinds()[e.Kind]
	if !ok {
		return nil
	}
	return k.get(&e.Body)
}

// Complete reports whether e can be read without a nil dereference. Use it on entries received from another process.
func (e *Entry) Complete() bool {
	if e == nil || e.definition() == nil {
		return false
	}
	return e.Body.ServiceIntentions == nil || !slices.Contains(e.Body.ServiceIntentions.Sources, nil)
}

// These getters implement api.ConfigEntry, so that the official client can write an Entry.
func (e *Entry) GetKind() string            { return e.Kind }
func (e *Entry) GetName() string            { return e.Name }
func (e *Entry) GetPartition() string       { return "" }
func (e *Entry) GetNamespace() string       { return "" }
func (e *Entry) GetMeta() map[string]string { return e.Meta }
func (e *Entry) GetCreateIndex() uint64     { return e.CreateIndex }
func (e *Entry) GetModifyIndex() uint64     { return e.ModifyIndex }

// header holds the fields common to all kinds, in the order the API emits them.
type header struct {
	Kind        string
	Name        string            `json:",omitempty"`
	Meta        map[string]string `json:",omitempty"`
	Hash        uint64            `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

// MarshalJSON encodes e in the API format: a single object containing both the kind-specific
// and the common fields.
func (e *Entry) MarshalJSON() ([]byte, error) {
	h := header{e.Kind, e.Name, e.Meta, e.Hash, e.CreateIndex, e.ModifyIndex}
	if e.Kind == KindMesh {
		h.Name = "" // the API omits the name of the singleton mesh entry
	}
	front, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	d := e.definition()
	if d == nil {
		return nil, fmt.Errorf("config entry %s/%s has no body", e.Kind, e.Name)
	}
	body, err := json.Marshal(d)
	if err != nil {
		return nil, err
	}
	if string(body) == "{}" {
		return front, nil
	}
	return append(append(body[:len(body)-1], ','), front[1:]...), nil
}

func (e *Entry) UnmarshalJSON(data []byte) error {
	in, err := DecodeJSON(data)
	if err != nil {
		return err
	}
	*e = *in
	return nil
}

// Clone returns a deep copy.
func (e *Entry) Clone() (*Entry, error) {
	raw, err := json.Marshal(e)
	if err != nil {
		return nil, fault.With(fault.Invalid, err)
	}
	return DecodeJSON(raw)
}

// Same reports whether two entries have the same content and effect, regardless of their indexes.
func (e *Entry) Same(o *Entry) bool {
	return o != nil && e.Kind == o.Kind && e.Name == o.Name && e.Active == o.Active && e.Sum() == o.Sum()
}

// Sum returns a hash of all fields that users set.
func (e *Entry) Sum() uint64 {
	bare := *e
	bare.Hash, bare.CreateIndex, bare.ModifyIndex = 0, 0, 0
	text, err := json.Marshal(&bare)
	if err != nil {
		return 0 // an entry that cannot be encoded is never stored
	}
	h := fnv.New64a()
	_, _ = h.Write(text)
	return h.Sum64()
}

// Prepare normalizes and validates an entry before it is stored.
func (e *Entry) Prepare() error {
	d := e.definition()
	if d == nil {
		return fault.Newf(fault.Invalid, "invalid config entry kind: %s", e.Kind)
	}
	kinds()[e.Kind].only(&e.Body)
	if e.Kind == KindMesh {
		e.Name = MeshName
	}
	d.normalize()
	if len(e.Meta) == 0 {
		e.Meta = nil
	}
	if err := e.checkHeader(); err != nil {
		return err
	}
	if err := d.validate(e); err != nil {
		return err
	}
	e.Hash = e.Sum()
	return nil
}

const (
	// maxName is twice the length limit of DNS names.
	maxName = 512
	// Metadata limits, the same as for nodes and services.
	maxMetaPairs = 64
	maxMetaKey   = 128
	maxMetaValue = 512
)

func (e *Entry) checkHeader() error {
	switch {
	case e.Name == "":
		return fault.Newf(fault.Invalid, "Name is required")
	case len(e.Name) > maxName:
		return fault.Newf(fault.Invalid, "Name is too long: %d bytes, at most %d for a config entry", len(e.Name), maxName)
	case strings.ContainsRune(e.Name, 0):
		return fault.Newf(fault.Invalid, "Name must not contain a NUL character in a config entry")
	}
	return CheckMeta(e.Meta)
}

// CheckMeta returns an error if metadata exceeds its limits.
func CheckMeta(meta map[string]string) error {
	if len(meta) > maxMetaPairs {
		return fault.Newf(fault.Invalid, "Meta is too large: %d pairs, at most %d for a config entry", len(meta), maxMetaPairs)
	}
	for k, v := range meta {
		switch {
		case k == "":
			return fault.Newf(fault.Invalid, "Meta keys cannot be blank in a config entry")
		case len(k) > maxMetaKey:
			return fault.Newf(fault.Invalid, "Meta key %q is too long: at most %d bytes", k, maxMetaKey)
		case len(v) > maxMetaValue:
			return fault.Newf(fault.Invalid, "Meta value of %q is too long: at most %d bytes", k, maxMetaValue)
		}
	}
	return nil
}
