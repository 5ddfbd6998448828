package link

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/model/condition"
	"go.uber.org/zap"
)

const (
	// A link that is lost unsteadyLosses times within unsteadyWindow is flapping. It gets one warning instead of a log line for
	// each loss.
	unsteadyLosses = 3
	unsteadyWindow = time.Minute
	// refusalMemory is how long a hub lists a refused link in its status. It is longer than the dialer's retry interval.
	refusalMemory = 4 * pauseRefused
	// repeatWarning is the minimum time between two log lines about the same problem.
	repeatWarning = 10 * time.Minute
	// maxRefusals limits the refused links that are listed and logged, because unauthenticated peers can cause refusals.
	maxRefusals = 64
)

// reports remembers what went wrong, so that each problem is logged once. The mutex of Links guards it.
type reports struct {
	losses   map[key]losses
	refusals map[string]refusedLink
	warned   map[string]time.Time // when each problem was last logged, keyed by peer and problem
}

// losses records when the link with one server was lost, for the last unsteadyLosses times.
type losses struct {
	at   []time.Time
	last condition.Link
}

type refusedLink struct {
	condition.Link
	at time.Time
}

func newReports() reports {
	return reports{losses: map[key]losses{}, refusals: map[string]refusedLink{}, warned: map[string]time.Time{}}
}

// warn logs a problem unless it was logged recently. The caller holds s.mu.
func (s *Links) warn(subject, message, address, problem string) {
	maps.DeleteFunc(s.warned, func(_ string, at time.Time) bool { return time.Since(at) >= repeatWarning })
	if _, logged := s.warned[subject+" "+problem]; logged || len(s.warned) >= maxLinks {
		return
	}
	s.warned[subject+" "+problem] = time.Now()
	s.deps.Logger.Warn(message, zap.String("address", address), zap.String("problem", problem))
}

func (s *Links) noteRefused(from, datacenter string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.refusals, func(_ string, r refusedLink) bool { return time.Since(r.at) > refusalMemory })
	subject := from + " " + datacenter
	if _, listed := s.refusals[subject]; !listed && len(s.refusals) >= maxRefusals {
		return
	}
	// The peer's datacenter is unverified, so it appears only in the problem text, not in condition.Link.Datacenter.
	problem := fmt.Sprintf("refused a server that names datacenter %s: %s", datacenter, printable(err.Error(), maxText))
	s.refusals[subject] = refusedLink{condition.Link{Address: from, Incoming: true, Problem: problem}, time.Now()}
	s.warn(subject, "refused a link", from, problem)
}

// unsteady reports whether a link keeps breaking. The caller holds s.mu.
func (s *Links) unsteady(k key) bool {
	at := s.losses[k].at
	return len(at) == unsteadyLosses && time.Since(at[0]) < unsteadyWindow
}

var problemUnsteady = fmt.Sprintf("it breaks %d times a minute or more: check the network, and the timeouts of firewalls and proxies on the way",
	unsteadyLosses)

// noteLoss logs the end of a link. The caller holds s.mu.
func (s *Links) noteLoss(l *Link, why error) {
	if s.ctx.Err() != nil {
		return
	}
	maps.DeleteFunc(s.losses, func(_ key, lost losses) bool { return time.Since(lost.at[len(lost.at)-1]) > unsteadyWindow })
	at := append(s.losses[l.key()].at, time.Now())
	s.losses[l.key()] = losses{at[max(0, len(at)-unsteadyLosses):], l.describe()}
	if s.unsteady(l.key()) {
		s.warn(l.Peer.ID, "the link with server "+l.Peer.Name+" of "+l.Peer.Datacenter+" is unsteady", l.Address, problemUnsteady)
		return
	}
	s.deps.Logger.Info("lost a link", append(l.fields(), zap.String("reason", why.Error()))...)
}

// logEstablished logs the start of a link. The caller holds s.mu.
func (s *Links) logEstablished(l *Link) {
	delete(s.refusals, l.Address+" "+l.Peer.Datacenter)
	if !s.unsteady(l.key()) {
		s.deps.Logger.Info("made a link", l.fields()...)
	}
}

func (l *Link) fields() []zap.Field {
	return []zap.Field{zap.String("server", l.Peer.Name), zap.String("datacenter", l.Peer.Datacenter), zap.String("address", l.Address)}
}

func (l *Link) describe() condition.Link {
	return condition.Link{Address: l.Address, Datacenter: l.Peer.Datacenter, Server: l.Peer.Name, Incoming: l.Incoming}
}

// Status lists the current links, and the links that failed or were refused. It calls problem for each healthy link, so that the
// caller can report a problem of its own.
func (s *Links) Status(problem func(*Link) string) []condition.Link {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []condition.Link
	listed := map[string]bool{}
	for k, l := range s.links {
		row := l.describe()
		row.Up, row.RTT, row.Sent, row.Received = l.Up(), l.session.RTT(), l.conn.sent.Load(), l.conn.received.Load()
		row.Gossip = l.conn.gossip.Load()
		switch {
		case s.unsteady(k):
			row.Problem = problemUnsteady
		case !row.Up:
			row.Problem = "the other server does not answer: check it, and the network"
		default:
			row.Problem = problem(l)
		}
		out, listed[l.Address] = append(out, row), true
	}
	for k, lost := range s.losses {
		if s.links[k] == nil && s.unsteady(k) {
			lost.last.Problem = problemUnsteady
			out, listed[lost.last.Address] = append(out, lost.last), true
		}
	}
	want := s.wanted()
	for addr, t := range s.targets {
		if _, wanted := want[addr]; !wanted || t.problem == "" || listed[addr] {
			continue
		}
		if !s.leads(addr) && !s.isFormerAddress(addr) {
			out = append(out, condition.Link{Address: addr, Datacenter: t.peer.Datacenter, Server: t.peer.Name, Problem: t.problem})
		}
	}
	for _, e := range s.entries {
		if e.problem != "" && !s.isFormer(e) {
			out = append(out, condition.Link{Address: e.text, Problem: e.problem})
		}
	}
	for _, r := range s.refusals {
		if time.Since(r.at) <= refusalMemory {
			out = append(out, r.Link)
		}
	}
	slices.SortFunc(out, func(a, b condition.Link) int {
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Server, b.Server), cmp.Compare(a.Address, b.Address))
	})
	return out
}
