package intention

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/configentry"
)

// Op is a write operation on a single intention.
type Op string

// Put and Delete identify an intention by source and destination. The remaining operations
// belong to the legacy API, which identifies intentions by ID.
const (
	Put        Op = "put"
	Delete     Op = "delete"
	Create     Op = "create"
	UpdateByID Op = "update-id"
	DeleteByID Op = "delete-id"
)

// SetTrial starts or changes a destination's trial. The end time comes from the intention's Meta[TrialKey]; without that key,
// SetTrial ends the trial. Unlike a write of the whole config entry, it keeps the IDs of the intentions.
const SetTrial Op = "trial"

// Edit applies op to a copy of old, the config entry for i's destination, and returns the copy.
// If the destination has no intentions, old is nil. The caller must validate the result.
func Edit(old *configentry.Entry, op Op, i *Intention, now time.Time) (*configentry.Entry, error) {
	e := &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: i.DestinationName}
	e.Body.ServiceIntentions = new(configentry.ServiceIntentions)
	if old != nil {
		var err error
		if e, err = old.Clone(); err != nil {
			return nil, err
		}
	}
	dropPlaceholder(e.Body.ServiceIntentions)
	var err error
	if op == SetTrial {
		err = setTrial(e, i.Meta[TrialKey], now)
	} else {
		err = editSource(e, op, i, now)
	}
	if err != nil {
		return nil, err
	}
	keepTrial(e, now)
	return e, nil
}

// editSource applies op to the source of e that i identifies.
func editSource(e *configentry.Entry, op Op, i *Intention, now time.Time) error {
	body := e.Body.ServiceIntentions
	at := slices.IndexFunc(body.Sources, func(s *configentry.Source) bool {
		if op == UpdateByID || op == DeleteByID {
			return s.LegacyID == i.ID
		}
		return s.Peer == i.SourcePeer && catalog.EqualFold(s.Name, i.SourceName)
	})
	src := &configentry.Source{
		Name: i.SourceName, Peer: i.SourcePeer, Type: i.SourceType, Action: i.Action,
		Permissions: i.Permissions, Description: i.Description,
	}
	var err error
	switch op {
	case Put:
		err = checkPut(e, at, i)
	case Create, UpdateByID:
		err = checkByID(e, at, op, i)
		now = now.UTC().Truncate(time.Second) // the raft log stores times in whole seconds
		src.LegacyID, src.LegacyMeta, src.LegacyCreateTime, src.LegacyUpdateTime = i.ID, i.Meta, &now, &now
	case Delete, DeleteByID:
		src = nil
	default:
		err = fault.Newf(fault.Invalid, "Invalid Intention operation: %q", op)
	}
	switch {
	case err != nil:
		return err
	case src == nil && at < 0:
		return nil
	case src == nil:
		body.Sources = slices.Delete(body.Sources, at, at+1)
	case at < 0:
		body.Sources = append(body.Sources, src)
	default:
		src.LegacyCreateTime = body.Sources[at].LegacyCreateTime
		if op == Put {
			src.LegacyMeta = body.Sources[at].LegacyMeta
		}
		body.Sources[at] = src
	}
	if op == Put || op == Delete {
		body.DropIDs()
	}
	return nil
}

// Empty reports whether e has neither an intention nor a trial left, and should therefore be deleted.
func Empty(e *configentry.Entry) bool { return len(sources(e)) == 0 }

// checkPut rejects fields that can be set only on the config entry as a whole. The at parameter
// is the index of the source being replaced, or -1.
func checkPut(e *configentry.Entry, at int, i *Intention) error {
	switch {
	case i.JWT != nil && !reflect.DeepEqual(i.JWT, e.Body.ServiceIntentions.JWT):
		return fault.Newf(fault.Invalid, "JWT must not be specified: set it in the service-intentions config entry")
	case len(i.Meta) == 0:
		return nil
	case at < 0:
		return fault.Newf(fault.Invalid, "Meta must not be specified")
	case !maps.Equal(i.Meta, fromSource(e, sources(e)[at]).Meta):
		return fault.Newf(fault.Invalid, "Meta must not be specified, or should be unchanged during an update.")
	}
	return nil
}

// CheckTenants refuses a namespace or partition other than the default.
func (i *Intention) CheckTenants() error {
	for _, tenant := range []string{i.SourceNS, i.DestinationNS, i.SourcePartition} {
		if cmp.Or(tenant, Namespace) != Namespace && tenant != Wildcard {
			return fault.Newf(fault.Invalid, "Invalid namespace or partition %q: the only one is %q", tenant, Namespace)
		}
	}
	return nil
}

// checkByID validates a write made through the legacy, ID-based endpoints.
func checkByID(e *configentry.Entry, at int, op Op, i *Intention) error {
	if err := i.CheckTenants(); err != nil {
		return err
	}
	switch {
	case op == UpdateByID && at < 0:
		return fault.Newf(fault.NotFound, "Cannot modify non-existent intention: %q; another request has just removed this ID", i.ID)
	case i.SourceName == "" || i.DestinationName == "":
		return fault.Newf(fault.Invalid, "SourceName and DestinationName must be set")
	case len(i.Permissions) > 0 || i.JWT != nil || i.SourcePeer != "" || i.SourceSamenessGroup != "":
		return fault.Newf(fault.Invalid,
			"Permissions, JWT, SourcePeer and SourceSamenessGroup must not be set when using the legacy APIs: "+
				"write a service-intentions config entry")
	case !catalog.EqualFold(e.Name, i.DestinationName):
		return fault.Newf(fault.Invalid, "Cannot modify Destination partition/namespace/name for an intention once it exists.")
	case slices.ContainsFunc(sources(e), func(s *configentry.Source) bool { return s.LegacyID == "" }):
		return fault.Newf(fault.Invalid,
			"cannot use legacy intention API to edit intentions with a destination of %q after editing them via a service-intentions config entry: "+
				"use consul config write, or PUT /v1/connect/intentions/exact", e.Name)
	case op == Create && at >= 0:
		return fault.Newf(fault.Invalid, "duplicate intention found: %s; update or delete that one", fromSource(e, sources(e)[at]))
	}
	return configentry.CheckMeta(i.Meta)
}
