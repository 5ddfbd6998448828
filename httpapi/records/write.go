package records

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"consul.internal/internal/warning"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

const (
	// ownWait limits how long a write waits for the change to reach this agent's DNS server.
	ownWait = 2 * time.Second
	// maxUploadID limits the length of ?upload.
	maxUploadID = 64
)

// decode decodes a body with a single JSON document into v. given is false if the body is empty.
func decode(r *http.Request, v any) (given bool, err error) {
	dec := json.NewDecoder(r.Body)
	if err = dec.Decode(v); err == io.EOF {
		return false, nil
	}
	if err == nil && dec.More() {
		err = errors.New("the body has more than one JSON document")
	}
	return true, edge.DecodeFailed(err)
}

// number returns the value of a parameter, or nil if it is absent.
func number(r *http.Request, name string) (*uint64, error) {
	if !edge.Has(r, name) {
		return nil, nil
	}
	n, err := strconv.ParseUint(edge.Parameter(r, name), 10, 63)
	if err != nil {
		return nil, edge.BadRequest(fmt.Sprintf("?%s is %.40q: give a whole number", name, edge.Parameter(r, name)))
	}
	return &n, nil
}

// put serves PUT /v1/dns/zones/<zone>. If the request has no body, an existing zone keeps its settings.
func (h handlers) put(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	in := &rpc.ZoneApplyRequest{Target: edge.Target(r), Zone: zone, Create: true}
	var body dnszone.Configuration
	given, err := decode(r, &body)
	if err != nil {
		return nil, err
	}
	if name, _ := dnszone.ParseName(body.Name); body.Name != "" && name != zone { // name is "" if body.Name is invalid
		return nil, fault.Newf(fault.Invalid, "the body names the DNS zone %.100q, and the path names %s", body.Name, dnszone.Display(zone))
	}
	if given {
		in.Settings, in.SourceKey = &body.Settings, body.SourceKey
	}
	if in.CAS, err = number(r, "cas"); err != nil {
		return nil, err
	}
	return h.apply(w, r, in, nil)
}

// write serves PUT requests that change a zone's records.
func (h handlers) write(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	in := &rpc.ZoneApplyRequest{Target: edge.Target(r), Zone: zone}
	if err := writeOptions(r, in); err != nil {
		return nil, err
	}
	var body dnszone.Batch
	if _, err := decode(r, &body); err != nil {
		return nil, err
	}
	in.Settings = body.Settings
	if len(body.Changes) == 0 && in.Settings == nil && in.Upload == "" && !in.Create {
		return nil, edge.BadRequest(`the body has no changes: send {"Changes":[{"Verb":"set","Name":"...","Type":"A","Data":["..."]}]}`)
	}
	var warnings warning.List
	in.Changes = make([]dnszone.Change, len(body.Changes))
	for i, step := range body.Changes {
		var err error
		in.Changes[i], err = step.Change()
		if err = cmp.Or(err, step.CheckGivenData()); err != nil {
			return nil, fmt.Errorf("%w (change %d)", err, i+1)
		}
		if step.Type == dnszone.ALIAS && step.TTL != nil && warnings == nil {
			warnings.Addf("%s: the TTL has no effect, because an ALIAS is answered with the TTL of its target", in.Changes[i].Set.Key())
		}
	}
	return h.apply(w, r, in, warnings)
}

func writeOptions(r *http.Request, in *rpc.ZoneApplyRequest) error {
	var errs [6]error
	var part, serial *uint64
	in.CAS, errs[0] = number(r, "cas")
	in.Create, errs[1] = edge.Bool(r, "create")
	in.More, errs[2] = edge.Bool(r, "more")
	if part, errs[3] = number(r, "part"); part != nil {
		in.Part = int(*part)
	}
	in.Restore = edge.Restores(r)
	if serial, errs[4] = number(r, "serial"); serial != nil {
		if !in.Restore || *serial > math.MaxUint32 {
			return edge.BadRequest("?serial needs ?restore, and a number of 32 bits")
		}
		in.Serial = uint32(*serial)
	}
	if in.DryRun, errs[5] = edge.Bool(r, "dry-run"); in.DryRun && !in.More {
		return edge.BadRequest("?dry-run needs ?upload and ?more")
	}
	in.Upload = edge.Parameter(r, "upload")
	if len(in.Upload) > maxUploadID || (in.Upload == "" && (in.More || part != nil)) {
		return fault.Newf(fault.Invalid, "a write in parts needs ?upload with an ID of 1 to %d characters", maxUploadID)
	}
	return cmp.Or(errs[:]...)
}

func (h handlers) apply(w http.ResponseWriter, r *http.Request, in *rpc.ZoneApplyRequest, warnings warning.List) (any, error) {
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ZoneApply, in)
	if err != nil {
		return nil, err
	}
	append(warnings, out.Warnings...).AddTo(w.Header())
	if out.Changed {
		h.await(r.Context(), w, out.Zone, false)
	}
	return dnszone.Result{Zone: out.Zone.Description(), Changed: out.Changed}, nil
}

// delete serves DELETE /v1/dns/zones/<zone>.
func (h handlers) delete(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	cas, err := number(r, "cas")
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ZoneDelete, &rpc.ZoneDeleteRequest{Target: edge.Target(r), Zone: zone, CAS: cas})
	if err != nil {
		return nil, err
	}
	if !out.Changed {
		return nil, dnszone.Absent(zone)
	}
	out.Warnings.AddTo(w.Header())
	h.await(r.Context(), w, out.Zone, true)
	return dnszone.Result{Zone: out.Zone.Description(), Changed: true}, nil
}

// await waits until a write to zone z has reached this agent's DNS server. After ownWait it gives up and adds a warning to the
// response.
//
// It polls until the local datacenter has replicated the write, and then waits for the agent to reach the write's local raft index.
// Waiting by index works even if the agent does not subscribe to the zone.
func (h handlers) await(ctx context.Context, w http.ResponseWriter, z dnszone.Info, deleted bool) {
	ctx, cancel := context.WithTimeout(ctx, ownWait)
	defer cancel()
	for tries := 0; ctx.Err() == nil; tries++ {
		index, err := h.copied(ctx, z, deleted)
		if errors.Is(err, fault.Denied) || (index > 0 && h.own.WaitIndex(ctx, index) == nil) {
			// If the DNS token may not read the zone, the write never arrives, so don't wait for it.
			return
		}
		sleep.For(ctx, sleep.Doubled(tries, 5*time.Millisecond, 100*time.Millisecond))
	}
	var late warning.List
	late.Addf("DNS zone %s: the change is stored, but has not reached this agent within %s", dnszone.Display(z.Name), ownWait)
	late.AddTo(w.Header())
}

// Await is like handlers.await, for a write made through another route.
func (o Own) Await(ctx context.Context, b *edge.Base, w http.ResponseWriter, z dnszone.Info, deleted bool) {
	handlers{Base: b, own: o}.await(ctx, w, z, deleted)
}

// copied returns a raft index of the local datacenter that includes the write to zone z, or 0 if the write is not replicated yet.
func (h handlers) copied(ctx context.Context, z dnszone.Info, deleted bool) (uint64, error) {
	opts := rpc.ReadOptions{Target: rpc.Target{Token: h.own.Token()}, Consistency: rpc.Stale}
	out, err := rpc.Call(ctx, h.Caller, rpc.ZoneRecords, &rpc.ZoneRecordsRequest{ReadOptions: opts, Zone: z.Name, KnowsTypes: true})
	switch {
	case err == nil && (out.Zone.ModifyIndex > z.ModifyIndex || (out.Zone.ModifyIndex == z.ModifyIndex && !deleted)):
		return out.Index, nil
	case !deleted || !errors.Is(err, fault.NotFound):
		return 0, err
	}
	list, err := rpc.Call(ctx, h.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: opts, KnowsTypes: true})
	if err != nil {
		return 0, err
	}
	return list.Index, nil
}
