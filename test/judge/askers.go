package judge

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"consul.internal/test/judge/model"
	"github.com/miekg/dns"
)

// The mean pauses of an agent's askers. Each regular name is asked for every two to three seconds.
const (
	regularPause   = 120 * time.Millisecond
	rarePause      = time.Second
	executionPause = 2 * time.Second
	reversePause   = 2 * time.Second
)

// startAskers asks every agent for names until ctx is done.
func (w *world) startAskers(ctx context.Context, wg *sync.WaitGroup) {
	for _, m := range w.machines {
		n := w.namer(m.DC)
		regular, turn := append(n.regular(), n.visitors()...), m.index
		w.every(ctx, wg, regularPause, func(*rand.Rand) {
			turn++
			w.ask(ctx, wg, m, regular[turn%len(regular)])
		})
		w.every(ctx, wg, rarePause, func(r *rand.Rand) { w.ask(ctx, wg, m, n.rare(r, int(w.newNames.Load()))) })
		w.every(ctx, wg, executionPause, func(r *rand.Rand) { w.ask(ctx, wg, m, n.execution(r, int(w.newNames.Load()))) })
		w.repeat(ctx, wg, w.generator(reverseStream, m.index), reversePause, func(r *rand.Rand) {
			if name := w.reverseName(r, m.DC); name != nil {
				w.ask(ctx, wg, m, name)
			}
		})
		// This asker draws nothing from w.random, so that the saved plans keep their course.
		wg.Go(func() {
			for check := w.stateChecker(ctx, m); w.rest(ctx, statePause); {
				check()
			}
		})
		for dc := range w.layout.datacenters() {
			wg.Go(func() { w.watchStatus(ctx, m, dc) })
			if m.Server && w.layout.Enrolled {
				wg.Go(func() { w.watchSecrets(ctx, m, dc) })
			}
		}
	}
}

// every calls do in a goroutine of its own until ctx is done, with random pauses of a mean length.
func (w *world) every(ctx context.Context, wg *sync.WaitGroup, pause time.Duration, do func(*rand.Rand)) {
	w.repeat(ctx, wg, rand.New(rand.NewPCG(w.opts.Plan.Seed, w.random.Uint64())), pause, do)
}

// stream tells the generators of different workloads apart.
type stream uint64

const (
	registrationStream stream = iota + 1
	contenderStream
	auditStream
	renameStream
	instanceRenameStream
	moveStream
	readerStream
	listStream
	steeredReaderStream
	swapStream
	prefixStream
	reverseStream
	waitStream
	lookupStream
	loginStream
	cachedStream
)

// generator returns the nth generator of a workload. It draws nothing from w.random, so that a new workload leaves the draws of saved
// plans as they are.
func (w *world) generator(s stream, n int) *rand.Rand {
	return rand.New(rand.NewPCG(w.opts.Plan.Seed, uint64(s)<<32+uint64(n)))
}

// repeat is every with a given generator.
func (w *world) repeat(ctx context.Context, wg *sync.WaitGroup, random *rand.Rand, pause time.Duration, do func(*rand.Rand)) {
	wg.Go(func() {
		for w.rest(ctx, between(random, pause/2, pause*3/2)) {
			do(random)
		}
	})
}

func between(random *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(random.Int64N(int64(most-least)))
}

// ask records an agent's answer for a name. After a SERVFAIL it asks once more, at the time by which R3 promises an answer.
func (w *world) ask(ctx context.Context, wg *sync.WaitGroup, m *machine, name *model.Name) {
	again := w.now() + model.SecondLookup
	a := w.askOnce(ctx, m, model.Answer{Name: name})
	w.measureSpell(ctx, wg, m, a)
	if a.Failed && !name.HTTP {
		wg.Go(func() {
			if w.rest(ctx, again-w.now()) {
				w.askOnce(ctx, m, model.Answer{Name: name})
			}
		})
	}
}

// askOnce fills in the answer for a.Name. It records the answer, unless the agent is stopped or gets another token meanwhile.
func (w *world) askOnce(ctx context.Context, m *machine, a model.Answer) *model.Answer {
	name := a.Name
	w.mu.Lock()
	agent, frozen, token := m.agent, m.frozen, m.token
	judged := agent != nil && !frozen && w.judges(m, name)
	w.mu.Unlock()
	if !judged {
		return &a
	}
	a.Agent, a.Asked = m.index, w.now()
	var err error
	if name.HTTP && w.layout.Enrolled {
		err = execute(ctx, agent, agent.Identity().Secrets().DNS, &a)
	} else if name.HTTP {
		err = execute(ctx, agent, token, &a)
	} else {
		err = dig(agent, &a)
	}
	slices.SortFunc(a.Addrs, netip.Addr.Compare)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch a.Done = w.now(); {
	case m.agent != agent || m.frozen || m.token != token || ctx.Err() != nil:
	case err == nil && !w.judges(m, name):
	case err != nil:
		w.failures = append(w.failures, Failure{Promise(model.G1), invalidReply(m, &a, err)})
	default:
		if a.Failed {
			a.Lagging = w.lagging(m, name)
		}
		w.record.Answers = append(w.record.Answers, a)
	}
	return &a
}

func invalidReply(m *machine, a *model.Answer, err error) string {
	return fmt.Sprintf("at %s the reply of %s for %s is invalid: %v", model.Clock(a.Asked), m.Name, a.Name.Text, err)
}

// judges reports whether a machine's answer for a name has a meaning. That takes a token, and the resolvers and prepared queries of
// the datacenters. The caller holds w.mu.
func (w *world) judges(m *machine, name *model.Name) bool {
	undefined := w.empty[m.DC] || (len(name.Targets) > 0 && w.empty[name.Targets[0].DC])
	return !w.exempt(model.NoDNSToken, m.token == "") && !w.exempt(model.EmptyDatacenter, undefined)
}

// dig fills in the answer to a DNS query.
func dig(agent *Agent, a *model.Answer) error {
	kind := dns.TypeA
	if a.Name.SRV {
		kind = dns.TypeSRV
	} else if a.Name.IsReverse() {
		kind = dns.TypePTR
	}
	m := new(dns.Msg).SetQuestion(a.Name.Text, kind).SetEdns0(dns.DefaultMsgSize, false)
	if from := a.Name.Client; from.IsValid() {
		m.IsEdns0().Option = []dns.EDNS0{&dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: 32, Address: from.AsSlice()}}
	}
	query, err := m.Pack()
	if err != nil {
		return err
	}
	var reply dns.Msg
	if err := reply.Unpack(agent.exchange(query)); err != nil {
		return err
	}
	a.Status, a.Failed = dns.RcodeToString[reply.Rcode], reply.Rcode == dns.RcodeServerFailure
	opt := reply.IsEdns0()
	if opt == nil || (!a.Failed && reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError) {
		return fmt.Errorf("unexpected message %v", &reply)
	}
	for _, option := range opt.Option {
		if e, ok := option.(*dns.EDNS0_EDE); ok && e.InfoCode == dns.ExtendedErrorCodeStaleAnswer {
			a.Stale = true
		} else if ok {
			a.Status += fmt.Sprintf(" (%d %s)", e.InfoCode, e.ExtraText)
		}
	}
	switch kind {
	case dns.TypeSRV:
		return readSRV(&reply, a)
	case dns.TypePTR:
		return readPTR(&reply, a)
	}
	for _, rr := range reply.Answer {
		record, ok := rr.(*dns.A)
		if !ok {
			return fmt.Errorf("unexpected record %v", rr)
		}
		a.Addrs = append(a.Addrs, netip.AddrFrom4([4]byte(record.A.To4())))
	}
	return nil
}

// readSRV fills in the addresses of the SRV records' targets, and their weights.
func readSRV(reply *dns.Msg, a *model.Answer) error {
	a.Weights = map[netip.Addr]int{}
	for _, rr := range reply.Answer {
		srv, ok := rr.(*dns.SRV)
		i := slices.IndexFunc(reply.Extra, func(e dns.RR) bool {
			return ok && e.Header().Name == srv.Target && e.Header().Rrtype == dns.TypeA
		})
		if i < 0 {
			return fmt.Errorf("%v is not an SRV record with an address", rr)
		}
		addr := netip.AddrFrom4([4]byte(reply.Extra[i].(*dns.A).A.To4()))
		a.Addrs, a.Weights[addr] = append(a.Addrs, addr), int(srv.Weight)
	}
	return nil
}

// execute fills in the result of a prepared query.
func execute(ctx context.Context, agent *Agent, token string, a *model.Answer) error {
	reply := request(ctx, agent, token, http.MethodGet, a.Name.Text, nil)
	a.Status, a.Stale = strconv.Itoa(reply.Code), reply.Header().Get("X-Consul-Effective-Consistency") == "stale"
	if reply.Code != http.StatusOK {
		a.Status += fmt.Sprintf(" (%s)", reply.Body)
		a.Failed = reply.Code != http.StatusNotFound
		return nil
	}
	var result struct {
		Nodes []struct{ Service struct{ Address netip.Addr } }
	}
	if err := json.Unmarshal(reply.Body.Bytes(), &result); err != nil {
		return err
	}
	for _, n := range result.Nodes {
		a.Addrs = append(a.Addrs, n.Service.Address)
	}
	return nil
}
