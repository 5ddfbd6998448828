package httpapi

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/lookups"
	"consul.internal/model/query"
	"consul.internal/rpc"
)

// queryAPI serves /v1/query.
type queryAPI struct{ *Server }

// missing maps the error for an unknown query to status 404 and returns other errors unchanged.
func (s queryAPI) missing(err error) error {
	if errors.Is(err, fault.NotFound) && errors.Is(err, fault.UnknownQuery) {
		return edge.Failed(http.StatusNotFound, err.Error())
	}
	return err
}

// general lists prepared queries (GET) or creates one (POST).
func (s queryAPI) general(w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method == http.MethodGet {
		opts, err := s.ReadOptions(r)
		if err != nil {
			return nil, err
		}
		out, err := edge.Read(w, r, s.deps.Caller, rpc.QueryList, &rpc.QueryListRequest{ReadOptions: opts})
		if err != nil {
			return nil, err
		}
		return edge.List(out.Queries), nil
	}
	in := &rpc.QueryApplyRequest{Target: edge.Target(r), Op: rpc.QueryCreate, Query: new(query.Query)}
	if err := decodeQuery(r, in.Query); err != nil {
		return nil, err
	}
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.QueryApply, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	return struct{ ID string }{out.ID}, nil
}

// specific reads, updates or deletes the prepared query whose ID is in the path.
func (s queryAPI) specific(w http.ResponseWriter, r *http.Request) (any, error) {
	id, err := edge.Item(r, "Missing query ID")
	if err != nil {
		return nil, err
	}
	if r.Method == http.MethodGet {
		opts, err := s.ReadOptions(r)
		if err != nil {
			return nil, err
		}
		out, err := edge.Read(w, r, s.deps.Caller, rpc.QueryGet, &rpc.QueryGetRequest{ReadOptions: opts, ID: id})
		if err != nil {
			return nil, s.missing(err)
		}
		return edge.List(out.Queries), nil
	}
	in := &rpc.QueryApplyRequest{Target: edge.Target(r), Op: rpc.QueryDelete, Query: new(query.Query)}
	if r.Method == http.MethodPut {
		in.Op, in.Restore = rpc.QueryUpdate, edge.Restores(r)
		if err := decodeQuery(r, in.Query); err != nil {
			return nil, err
		}
	}
	in.Query.ID = id // the path takes precedence over the body
	_, err = rpc.Call(r.Context(), s.deps.Caller, rpc.QueryApply, in)
	return nil, edge.Remote(err)
}

// request returns the parameters for executing a query.
func (s queryAPI) request(r *http.Request) (*rpc.QueryExecuteRequest, error) {
	name, err := edge.Item(r, "Missing query ID or name")
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	opts.MinIndex = 0 // executing a prepared query is never a blocking query
	in := &rpc.QueryExecuteRequest{ReadOptions: opts, Query: name}
	in.Origin = rpc.QueryOrigin{Node: s.config().NodeName, IP: clientAddress(r)}
	q := r.URL.Query()
	if v := q.Get("limit"); v != "" {
		if in.Limit, err = strconv.Atoi(v); err != nil {
			return nil, edge.Failed(http.StatusInternalServerError, fmt.Sprintf("Bad limit: %v", err))
		}
	}
	if v := q.Get("connect"); v != "" {
		if in.Connect, err = strconv.ParseBool(v); err != nil {
			return nil, edge.Failed(http.StatusInternalServerError, fmt.Sprintf("Error parsing 'connect' value: %v", err))
		}
	}
	return in, nil
}

// clientAddress returns the client's address, from X-Forwarded-For if a proxy sets it.
func clientAddress(r *http.Request) string {
	if first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-For"), ","); first != "" {
		return strings.TrimSpace(first)
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return "" // Unix socket clients have no address
	}
	return host
}

// queryMeta is the metadata included in execute and explain responses.
type queryMeta struct {
	Index                 uint64
	LastContact           int64
	KnownLeader           bool
	ConsistencyLevel      string `json:",omitempty"`
	NotModified           bool
	ResultsFilteredByACLs bool
}

func newQueryMeta(m *rpc.ReadMeta) queryMeta {
	return queryMeta{Index: m.Index, LastContact: int64(m.LastContact), KnownLeader: m.KnownLeader}
}

func (s queryAPI) explain(w http.ResponseWriter, r *http.Request) (any, error) {
	in, err := s.request(r)
	if err != nil {
		return nil, err
	}
	out, err := edge.Read(w, r, s.deps.Caller, rpc.QueryExplain, in)
	if err != nil {
		return nil, s.missing(err)
	}
	return struct {
		Query *query.Query
		queryMeta
	}{out.Query, newQueryMeta(&out.ReadMeta)}, nil
}

func (s queryAPI) execute(w http.ResponseWriter, r *http.Request) (any, error) {
	in, err := s.request(r)
	if err != nil {
		return nil, err
	}
	in.Steers = true
	out, err := edge.Read(w, r, s.deps.Caller, rpc.QueryExecute, in)
	asked := s.lookedUp(r, lookups.Query, in.Query)
	if err != nil {
		if err = s.missing(err); !isRefusal(err) {
			hits := asked.FailedHits()
			s.noteLookup(r, hits[:]...)
		}
		return nil, err
	}
	if len(out.Instances) > 0 || s.mayHaveRead(w, r, out.Service) {
		hits := out.Executed.Hits(asked, lookups.NameOf(lookups.Service, out.Datacenter, out.Service))
		s.noteLookup(r, hits[:]...)
	}
	datacenter, instances := out.Datacenter, out.Instances
	if out.Candidates != nil {
		datacenter, instances = out.Candidates.Draw(s.deps.Place, time.Now(), rand.Float64)
		instances = query.Limited(instances, in.Limit)
	}
	result := executeResponse{out.Service, nil, out.DNS, datacenter, out.Failovers, newQueryMeta(&out.ReadMeta)}
	translator := s.Translator()
	present := func(instances []*catalog.Instance) any {
		whole := result
		whole.Nodes = make([]*catalog.Instance, len(instances))
		for i, inst := range instances {
			whole.Nodes[i] = translator.Instance(inst) // a copy, because instances are shared with the state store
			whole.Nodes[i].Checks = edge.List(inst.Checks)
		}
		return whole
	}
	if out.FromMemory && len(instances) > 0 { // few instances have few orders
		return s.encodedInstances.EncodeWithin(fmt.Sprintf("%#v %v", result, translator), instances, present), nil
	}
	return present(instances), nil
}

type executeResponse struct {
	Service    string
	Nodes      []*catalog.Instance
	DNS        query.DNS
	Datacenter string
	Failovers  int
	queryMeta
}
