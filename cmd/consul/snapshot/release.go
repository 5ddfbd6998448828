package snapshot

import (
	"maps"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/snapfile"
	"consul.internal/model/capability"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
)

// needs maps each kind of data in a snapshot to the capability level that a server needs to read it.
type needs map[string]capability.Level

// add skips a record that it cannot decode. The level in the snapshot's header covers such records.
func (n needs) add(rec snapfile.Record) {
	switch rec.Table {
	case "connect-ca", "virtual-ips":
		n["data of the service mesh"] = capability.Mesh
	case "drains":
		n["drains"] = capability.Steering
	case "acl-blocks":
		n["blocked tokens"] = capability.Federation
	case "dns-keys":
		n["TSIG keys"] = capability.Zones
	case "objects":
		n["data of the enrolment"] = capability.Continuity
	case "acl-auth-methods":
		var m struct{ Type string }
		if rec.Decode(&m) == nil && m.Type == acl.MethodOIDC {
			n["auth methods of type oidc"] = capability.SignOn
		}
	case "cluster":
		var c struct{ Promotion *struct{} }
		if rec.Decode(&c) == nil && c.Promotion != nil {
			n["the promotion of a datacenter"] = capability.Federation
		}
	case snapfile.TableZones:
		n["DNS zones"] = capability.Zones
		var part struct{ Head dnszone.Head }
		if rec.Decode(&part) == nil && part.Head.Settings.Type() != dnszone.Writable {
			n[string(part.Head.Settings.Type())+" DNS zones"] = capability.Continuity
		}
	case "config-entries":
		switch e := new(configentry.Entry); {
		case rec.Decode(e) != nil:
		case e.HasThreshold():
			n["a traffic policy with LastResortBelow"] = capability.Threshold
		case e.Everywhere():
			n["a traffic policy with Everywhere"] = capability.Continuity
		case e.IsNetworks():
			n["client networks"] = capability.Continuity
		case e.IsPolicy():
			n["traffic policies"] = capability.Steering
		case e.Active:
			n["config entries that route the mesh"] = capability.Steering
		}
	}
}

// oldestRelease is the oldest release that can read a snapshot, together with the data that earlier releases cannot read.
type oldestRelease struct {
	Release string
	Because []string `json:",omitempty"`
}

// oldest combines n with the level in the snapshot's header, which does not count forwarded and secondary zones.
func (n needs) oldest(level capability.Level) oldestRelease {
	if level > capability.Latest {
		return oldestRelease{"later than " + capability.Latest.Release(), []string{"data that this release does not know"}}
	}
	for _, l := range n {
		level = max(level, l)
	}
	out := oldestRelease{Release: level.Release()}
	for _, what := range slices.Sorted(maps.Keys(n)) {
		if n[what].Release() == out.Release {
			out.Because = append(out.Because, what)
		}
	}
	return out
}

func (o oldestRelease) String() string {
	text := "The oldest release that can read this snapshot is " + o.Release
	if len(o.Because) > 0 {
		text += ", because the snapshot has " + strings.Join(o.Because, ", and ")
	}
	return text + "."
}
