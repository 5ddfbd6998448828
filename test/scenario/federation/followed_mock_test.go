package federation_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"consul.internal/test/lab"
)

type jsonObject = map[string]any

// oldConsul is a mock of the catalog API of Consul, with blocking queries. It shares no types with
// the product: its entries have the fields of a recorded answer.
type oldConsul struct {
	shape struct { // of the first recorded instance
		Node, Service jsonObject
		Checks        []jsonObject
	}

	mu       sync.Mutex
	nodes    map[string]*oldNode
	index    uint64
	answers  map[string]*oldAnswer // by path
	changed  chan struct{}
	fault    func(http.ResponseWriter, *http.Request) bool // optional; reports whether it has answered
	requests map[string]int                                // by path
	blocking int
	peak     int // of blocking
}

type oldNode struct {
	node             jsonObject
	services, checks map[string]jsonObject
}

type oldAnswer struct {
	body          []byte
	index, tested uint64
}

const oldIP, oldIP2 = "10.9.0.1", "10.9.0.2"

// newOldConsul starts a mock at two addresses, with the recorded service "web": 10.0.0.1 is passing,
// 10.0.0.2 warning and 10.0.0.3 critical.
func newOldConsul(c *lab.Cluster) *oldConsul {
	o := &oldConsul{
		nodes: map[string]*oldNode{}, index: 1000, answers: map[string]*oldAnswer{},
		changed: make(chan struct{}), requests: map[string]int{},
	}
	var script struct {
		Steps []struct {
			Name, Path, Body string
			Expect           struct {
				Body struct{ JSON json.RawMessage }
			}
		}
	}
	text, err := os.ReadFile("../../conformance/testdata/http/health-service.json")
	c.Must(err)
	c.Must(json.Unmarshal(bytes.ReplaceAll(text, []byte(`"<index>"`), []byte("7")), &script))
	var recorded []json.RawMessage
	c.Must(json.Unmarshal(script.Steps[3].Expect.Body.JSON, &recorded))
	c.Must(json.Unmarshal(recorded[0], &o.shape))
	for _, step := range script.Steps[:3] {
		var r oldRequest
		c.Must(json.Unmarshal([]byte(step.Body), &r))
		o.register(r)
	}
	o.place("old-server", oldIP, "consul", "passing")
	srv := &http.Server{Handler: o}
	for _, ip := range []string{oldIP, oldIP2} {
		l, err := c.Net.Host(ip).Listen(c.T.Context(), ip+":8500")
		c.Must(err)
		go srv.Serve(l)
	}
	c.T.Cleanup(func() { _ = srv.Close() })
	return o
}

// oldRequest has the fields of a registration or deregistration that all versions accept.
type oldRequest struct {
	Datacenter, Node, Address, ServiceID, CheckID string
	TaggedAddresses, NodeMeta                     map[string]string
	Service                                       jsonObject
	Checks                                        []jsonObject
}

func overlay(base, top jsonObject) jsonObject {
	out := maps.Clone(base)
	maps.Copy(out, top)
	return out
}

func (o *oldConsul) change(do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
	o.index++
	close(o.changed)
	o.changed = make(chan struct{})
}

func (o *oldConsul) setFault(f func(http.ResponseWriter, *http.Request) bool) {
	o.change(func() { o.fault = f })
}

// refuse answers the requests whose path contains part with an error.
func (o *oldConsul) refuse(part string, code int, text string) {
	o.setFault(func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.URL.Path, part) {
			http.Error(w, text, code)
		}
		return strings.Contains(r.URL.Path, part)
	})
}

// rewind lowers all indexes, and ends the blocking queries as a restore does.
func (o *oldConsul) rewind() { o.change(func() { o.index = 1; clear(o.answers) }) }

func (o *oldConsul) register(r oldRequest) {
	o.change(func() {
		n := o.nodes[r.Node]
		if n == nil {
			n = &oldNode{services: map[string]jsonObject{}, checks: map[string]jsonObject{}}
			o.nodes[r.Node] = n
		}
		n.node = overlay(o.shape.Node, jsonObject{"Node": r.Node, "Address": r.Address, "Meta": r.NodeMeta, "TaggedAddresses": r.TaggedAddresses})
		if r.Service != nil {
			n.services[r.Service["ID"].(string)] = overlay(o.shape.Service, r.Service)
		}
		for _, check := range r.Checks {
			check["Node"] = r.Node
			n.checks[check["CheckID"].(string)] = overlay(o.shape.Checks[0], check)
		}
	})
}

// place registers a service as an agent of the old cluster does.
func (o *oldConsul) place(node, addr, service, status string) {
	o.register(oldRequest{Node: node, Address: addr, Service: jsonObject{"ID": service, "Service": service}, Checks: []jsonObject{
		{"CheckID": "serfHealth", "Status": "passing"}, {"CheckID": "service:" + service, "ServiceID": service, "Status": status},
	}})
}

func (o *oldConsul) deregister(r oldRequest) {
	o.change(func() {
		switch n := o.nodes[r.Node]; {
		case n == nil:
		case r.ServiceID != "":
			delete(n.services, r.ServiceID)
			maps.DeleteFunc(n.checks, func(_ string, c jsonObject) bool { return c["ServiceID"] == r.ServiceID })
		case r.CheckID != "":
			delete(n.checks, r.CheckID)
		default:
			delete(o.nodes, r.Node)
		}
	})
}

func inOrder[T any](m map[string]T) []T {
	out := []T{}
	for _, key := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[key])
	}
	return out
}

func (o *oldConsul) instances(service string) []jsonObject {
	out := []jsonObject{}
	for _, n := range inOrder(o.nodes) {
		for id, s := range n.services {
			if s["Service"] == service {
				checks := slices.DeleteFunc(inOrder(n.checks), func(c jsonObject) bool { return c["ServiceID"] != "" && c["ServiceID"] != id })
				out = append(out, jsonObject{"Node": n.node, "Service": s, "Checks": checks})
			}
		}
	}
	return out
}

// dig returns what programs of the old cluster find, in the format of addressesOf.
func (o *oldConsul) dig(service string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var addrs []string
	for _, i := range o.instances(service) {
		if !slices.ContainsFunc(i["Checks"].([]jsonObject), func(c jsonObject) bool { return c["Status"] == "critical" }) {
			addrs = append(addrs, i["Node"].(jsonObject)["Address"].(string))
		}
	}
	slices.Sort(addrs)
	return strings.Join(slices.Compact(addrs), " ")
}

func (o *oldConsul) read(path string) any {
	if name, ok := strings.CutPrefix(path, "/v1/health/service/"); ok {
		return o.instances(name)
	}
	if name, ok := strings.CutPrefix(path, "/v1/catalog/node/"); ok && o.nodes[name] != nil {
		return jsonObject{"Node": o.nodes[name].node, "Services": o.nodes[name].services}
	}
	if name, ok := strings.CutPrefix(path, "/v1/health/node/"); ok && o.nodes[name] != nil {
		return inOrder(o.nodes[name].checks)
	}
	nodes, services := []jsonObject{}, jsonObject{}
	for _, n := range inOrder(o.nodes) {
		nodes = append(nodes, n.node)
		for _, s := range n.services {
			services[s["Service"].(string)] = []string{}
		}
	}
	return jsonObject{"/v1/status/leader": oldIP + ":8300", "/v1/catalog/nodes": nodes, "/v1/catalog/services": services}[path]
}

// answer returns the present answer for a path, and a channel that the next change closes.
func (o *oldConsul) answer(path string) (oldAnswer, chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.answers[path] == nil {
		o.answers[path] = &oldAnswer{}
	}
	a := o.answers[path]
	if a.tested != o.index {
		body, _ := json.Marshal(o.read(path))
		a.tested = o.index
		if !bytes.Equal(body, a.body) {
			a.body, a.index = body, o.index
		}
	}
	return *a, o.changed
}

func (o *oldConsul) locked(do func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	do()
}

func (o *oldConsul) faulted(w http.ResponseWriter, r *http.Request) bool {
	o.mu.Lock()
	fault := o.fault
	o.mu.Unlock()
	return fault != nil && fault(w, r)
}

func (o *oldConsul) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.locked(func() { o.requests[r.URL.Path]++ })
	if o.faulted(w, r) {
		return
	}
	if r.Method == http.MethodPut {
		o.write(w, r)
		return
	}
	a, changed := o.answer(r.URL.Path)
	if after, _ := strconv.ParseUint(r.FormValue("index"), 10, 64); after >= a.index {
		o.locked(func() { o.blocking++; o.peak = max(o.peak, o.blocking) })
		defer o.locked(func() { o.blocking-- })
		wait, _ := time.ParseDuration(r.FormValue("wait"))
		first, end := a.index, time.Now().Add(wait)
		for ; a.index >= first && a.index <= after && time.Now().Before(end); a, changed = o.answer(r.URL.Path) {
			select {
			case <-changed:
			case <-time.After(time.Until(end)):
			case <-r.Context().Done():
				return
			}
		}
		if o.faulted(w, r) { // rights are checked when a query wakes
			return
		}
	}
	w.Header().Set("X-Consul-Index", strconv.FormatUint(a.index, 10))
	_, _ = w.Write(a.body)
}

func (o *oldConsul) write(w http.ResponseWriter, r *http.Request) {
	var in oldRequest
	dec := json.NewDecoder(r.Body)
	dec.DisallowUnknownFields()
	switch err := dec.Decode(&in); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	case in.Service["Service"] == "refused":
		http.Error(w, "invalid service", http.StatusInternalServerError)
	case slices.ContainsFunc(in.Checks, func(c jsonObject) bool { return c["CheckID"] == "serfHealth" }):
		o.deregister(oldRequest{Node: in.Node}) // the leader removes what looks like a lost member
	case r.URL.Path == "/v1/catalog/register":
		o.register(in)
	default:
		o.deregister(in)
	}
}
