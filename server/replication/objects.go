package replication

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/model/configentry"
	"consul.internal/model/dnszone"
	"consul.internal/model/promotion"
	"consul.internal/store/state"
)

// object is a replicated object of any kind.
type object struct {
	kind    promotion.Kind
	id      string
	content promotion.Sum
	value   any
}

// objects is a sequence of objects whose content hashes are computed during iteration.
type objects iter.Seq[object]

func objectsOf[T any](items []T, describe func(T) object) objects {
	return func(yield func(object) bool) {
		for _, item := range items {
			if !yield(describe(item)) {
				return
			}
		}
	}
}

// byKey returns the objects, keyed by a hash of their kind and ID.
func (list objects) byKey() map[promotion.Sum]object {
	all := map[promotion.Sum]object{}
	for o := range list {
		all[keyOf(o.kind, o.id)] = o
	}
	return all
}

func keyOf(kind promotion.Kind, id string) promotion.Sum {
	return promotion.SumOf([]byte(string(kind) + " " + id))
}

func (list objects) empty() bool {
	for range list {
		return false
	}
	return true
}

// tokenObjects converts tokens to objects, omitting local and expired tokens.
func tokenObjects(tokens []*acl.Token) objects {
	copied := slices.DeleteFunc(slices.Clone(tokens), func(t *acl.Token) bool { return t.Local || t.Expired(time.Now()) })
	return objectsOf(copied, func(t *acl.Token) object {
		return object{promotion.Token, strings.ToLower(t.AccessorID), promotion.SumOf(t.Hash), t}
	})
}

func policyObjects(policies []*acl.Policy) objects {
	return objectsOf(policies, func(p *acl.Policy) object {
		return object{promotion.Policy, strings.ToLower(p.ID), promotion.SumOf(p.Hash), p}
	})
}

func roleObjects(roles []*acl.Role) objects {
	return objectsOf(roles, func(r *acl.Role) object {
		return object{promotion.Role, strings.ToLower(r.ID), promotion.SumOf(r.Hash), r}
	})
}

func entryObjects(entries []*configentry.Entry) objects {
	return objectsOf(entries, func(e *configentry.Entry) object {
		return object{promotion.ConfigEntry, e.Kind + "/" + e.Name, promotion.SumOf(fmt.Append(nil, e.Sum())), e}
	})
}

func zoneObjects(zones []dnszone.Info) objects {
	return objectsOf(zones, func(z dnszone.Info) object {
		return object{promotion.Zone, dnszone.Display(z.Name), promotion.Sum(z.Sum), z}
	})
}

func keyObjects(keys []*dnszone.TSIGKey) objects {
	return objectsOf(keys, func(k *dnszone.TSIGKey) object {
		return object{promotion.TSIGKey, dnszone.Display(k.Name), promotion.Sum(k.Sum()), k}
	})
}

func storedZones(st *state.State) objects {
	var infos []dnszone.Info
	for _, z := range rows(st.Zones(nil)) {
		infos = append(infos, z.Info())
	}
	return zoneObjects(infos)
}
