package records

import (
	"context"
	"net/http"

	"consul.internal/httpapi/edge"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
)

// list serves GET /v1/dns/zones.
func (h handlers) list(w http.ResponseWriter, r *http.Request) (any, error) {
	opts, err := h.readOptions(r)
	if err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ZoneList, &rpc.ZoneListRequest{ReadOptions: opts, KnowsTypes: true})
	if err != nil {
		return nil, err
	}
	edge.SetMeta(w, r, &out.ReadMeta)
	list := make([]dnszone.Description, len(out.Zones))
	for i, z := range out.Zones {
		list[i] = z.Description()
	}
	return list, nil
}

func (h handlers) readOptions(r *http.Request) (rpc.ReadOptions, error) {
	if edge.Parameter(r, "filter") != "" {
		return rpc.ReadOptions{}, edge.BadRequest("?filter is not supported for DNS zones: select records with ?name and ?type")
	}
	return h.ReadOptions(r)
}

// lookup reads a zone's metadata and the record sets of one name. It supports blocking queries.
func (h handlers) lookup(w http.ResponseWriter, r *http.Request, zone, name string) (*rpc.ZoneRecordsReply, error) {
	opts, err := h.readOptions(r)
	if err != nil {
		return nil, err
	}
	in := &rpc.ZoneRecordsRequest{ReadOptions: opts, Zone: zone, Name: name, KnowsTypes: true}
	out, err := rpc.Call(r.Context(), h.Caller, rpc.ZoneRecords, in)
	if err == nil {
		edge.SetMeta(w, r, &out.ReadMeta)
	}
	return out, err
}

// get serves GET /v1/dns/zones/<zone>.
func (h handlers) get(w http.ResponseWriter, r *http.Request, zone string) (any, error) {
	out, err := h.lookup(w, r, zone, "")
	if err != nil {
		return nil, err
	}
	return out.Zone.Description(), nil
}

// read serves GET requests for a zone's records, optionally filtered by ?name and ?type.
func (h handlers) read(w http.ResponseWriter, r *http.Request, zone string) (_ any, err error) {
	var name string
	var only dnszone.Type
	if edge.Has(r, "name") || zone == "" {
		if name, err = dnszone.ParseName(edge.Parameter(r, "name")); err != nil {
			return nil, edge.BadRequest("?name: " + err.Error())
		}
	}
	if edge.Has(r, "type") {
		if only, err = dnszone.ParseType(edge.Parameter(r, "type")); err != nil {
			return nil, err
		}
	}
	out, err := h.lookup(w, r, zone, name)
	if err != nil {
		return nil, err
	}
	if name == "" {
		select {
		case h.fetches <- struct{}{}:
			defer func() { <-h.fetches }()
		case <-r.Context().Done():
			return nil, context.Cause(r.Context())
		}
		if out, err = h.fetch(w, r, zone); err != nil {
			return nil, err
		}
	}
	l := dnszone.Listing{Zone: out.Zone.Description(), Records: []dnszone.Record{}}
	if err := l.Zone.RefuseRead(); err != nil {
		return nil, err
	}
	for _, s := range out.Sets {
		if only == 0 || s.Type == only {
			l.Records = append(l.Records, out.Zone.Record(s))
		}
	}
	return l, nil
}

// fetch reads a whole zone without blocking.
func (h handlers) fetch(w http.ResponseWriter, r *http.Request, zone string) (*rpc.ZoneRecordsReply, error) {
	opts, _ := h.ReadOptions(r) // lookup has already validated the options
	opts.MinIndex = 0
	p, meta, err := rpc.FetchZone(r.Context(), h.Caller, opts, zone, nil)
	if err != nil {
		return nil, err
	}
	z, err := (*dnszone.Zone)(nil).Apply(p)
	if err != nil {
		return nil, edge.Remote(err)
	}
	edge.SetMeta(w, r, &meta)
	return &rpc.ZoneRecordsReply{Zone: z.Info(), Sets: z.Sorted()}, nil
}
