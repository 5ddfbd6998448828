package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"consul.internal/test/judge/model"
	"consul.internal/test/memnet"
)

// This file sends requests to the steered port, and turns the replies into answers for the model.

const (
	// blockTime is the wait time of a blocking query.
	blockTime = 20 * time.Second
	// hangLimit is the time after which a request counts as hung. The limits of G1 apply only to DNS.
	hangLimit = 2 * blockTime
)

// portState is what must stay the same from a request until its reply is judged.
type portState struct {
	agent               *Agent
	host                *memnet.Host
	token               string // for DNS
	freezes             int
	frozen, isDeparting bool
}

// portState returns the present state of a machine. The caller holds w.mu.
func (w *world) portState(m *machine) portState {
	s := portState{m.agent, m.host, m.token, m.freezes, m.frozen, m.departing}
	if m.agent != nil && w.layout.Enrolled {
		s.token = m.agent.dnsSecret()
	}
	return s
}

type portReply struct {
	portState
	asked  time.Duration
	status int
	header http.Header
	body   []byte
	err    error
}

// fetch sends a request, which blocks if last is a reply of the same agent. It returns nil if the agent does not run. Most readers
// use the agent's DNS token, because the model knows where and when that is valid.
func (w *world) fetch(ctx context.Context, m *machine, read portRead, last *portReply) *portReply {
	w.mu.Lock()
	reply := &portReply{portState: w.portState(m), asked: w.now()}
	w.mu.Unlock()
	if reply.agent == nil || reply.frozen {
		return nil
	}
	path, token := read.path, reply.token
	if read.names[0].LocalToken {
		token = localReaderToken(m.DC)
	}
	if last != nil && last.portState == reply.portState {
		path += fmt.Sprintf("?index=%s&wait=%s", last.header.Get("X-Consul-Index"), blockTime)
	}
	reply.err = reply.get(ctx, path, token)
	if ctx.Err() != nil || (reply.err != nil && reply.isDeparting) { // such an agent closes its ports
		return nil
	}
	return reply
}

func (r *portReply) get(ctx context.Context, path, token string) error {
	ctx, cancel := context.WithTimeout(ctx, hangLimit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", steeredPort, path), nil)
	if err != nil {
		return err
	}
	request.Header.Set("X-Consul-Token", token)
	transport := http.Transport{DialContext: r.host.DialContext, DisableKeepAlives: true, DisableCompression: true}
	defer transport.CloseIdleConnections() // also ends a pending dial
	response, err := transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		r.status, r.header = response.StatusCode, response.Header
		r.body, err = io.ReadAll(response.Body)
	}
	if err != nil {
		r.status = 0
		time.Sleep(time.Millisecond) // a fault resets the connections before it records that the agent is down
	}
	return err
}

// recordReply records a reply as the answers for some names, from a time until now.
func (w *world) recordReply(m *machine, read portRead, reply *portReply, since time.Duration) {
	for _, name := range read.names {
		a := model.Answer{Agent: m.index, Name: name, Asked: since, Done: w.now(), Token: reply.token}
		err := reply.fill(&a, m.DC)
		slices.SortFunc(a.Addrs, netip.Addr.Compare)
		w.mu.Lock()
		judged := w.portState(m) == reply.portState && !reply.agent.crashed.Load() && w.judges(m, name)
		if judged && err == nil {
			w.record.Answers = append(w.record.Answers, a)
		}
		w.mu.Unlock()
		if judged && err != nil {
			w.fail(Failure{Promise(model.G1), invalidReply(m, &a, err)})
		}
	}
}

// fill fills in what the reply of an agent in the datacenter own says about a name.
func (r *portReply) fill(a *model.Answer, own model.Datacenter) error {
	a.Status, a.Stale = strconv.Itoa(r.status), r.header.Get("X-Consul-Stale") == "true"
	unknownDatacenter := r.status == http.StatusInternalServerError && a.Name.Targets[0].DC != own
	switch {
	case r.err != nil:
		return r.err
	case r.status == http.StatusServiceUnavailable, r.status == http.StatusForbidden, unknownDatacenter:
		a.Status, a.Failed = fmt.Sprintf("%d (%s)", r.status, r.body), true
		return nil
	case r.status != http.StatusOK:
		return fmt.Errorf("unexpected status %d: %s", r.status, r.body)
	case a.Name.Route == model.HealthRoute:
		return readInstances(r.body, a, own)
	case a.Name.Route == model.StateRoute:
		return readChecks(r.body, a, own)
	}
	var tags map[string][]string
	err := json.Unmarshal(r.body, &tags)
	if _, a.Listed = tags[a.Name.Service]; a.Listed {
		a.Status += " listed"
	}
	return err
}

func readInstances(body []byte, a *model.Answer, own model.Datacenter) error {
	var entries []struct {
		Service struct {
			ID, Service string
			Address     netip.Addr
			Weights     struct{ Passing int }
		}
	}
	if err := json.Unmarshal(body, &entries); err != nil {
		return err
	}
	a.Weights = map[netip.Addr]int{}
	for _, e := range entries {
		s := e.Service
		if s.Service != a.Name.Service {
			return fmt.Errorf("the instance %s has the name %s", s.ID, s.Service)
		}
		if err := addInstance(a, s.ID, s.Address, own); err != nil {
			return err
		}
		a.Weights[s.Address] = s.Weights.Passing
	}
	return nil
}

func readChecks(body []byte, a *model.Answer, own model.Datacenter) error {
	var checks []struct{ ServiceID, ServiceName, Notes string }
	if err := json.Unmarshal(body, &checks); err != nil {
		return err
	}
	for _, c := range checks {
		if c.ServiceName != a.Name.Service {
			continue
		}
		addr, _ := netip.ParseAddr(c.Notes) // addInstance refuses the zero value
		if err := addInstance(a, c.ServiceID, addr, own); err != nil {
			return err
		}
	}
	return nil
}

// addInstance adds an address to an answer. It returns an error unless the ID names the datacenter exactly if that was not asked for.
func addInstance(a *model.Answer, id string, addr netip.Addr, own model.Datacenter) error {
	if !addr.Is4() {
		return fmt.Errorf("the instance %s has no address", id)
	}
	want, asked := "", own
	if a.Name.WithDC {
		asked = a.Name.Targets[0].DC
	}
	if dc := datacenterOf(addr); dc != asked {
		want = dc.String()
	}
	if _, got, _ := strings.Cut(id, "@"); got != want {
		return fmt.Errorf("the instance at %s has the ID %s, want %q after an @", addr, id, want)
	}
	if a.Name.SRV || !slices.Contains(a.Addrs, addr) { // a renamed machine shares its addresses with its former self
		a.Addrs = append(a.Addrs, addr)
	}
	return nil
}
