package inquiryops

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"consul.internal/gossip"
	"consul.internal/model/catalog"
	"consul.internal/model/inquiry"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// member is an agent whose answer is expected.
type member struct {
	server bool
	agent  inquiry.Agent
	// silence explains a missing answer better than a server can. It is optional.
	silence inquiry.Cause
	// left is set while the catalog still has a member that gossip lists as left.
	left bool
}

// members returns the alive and failed members, by folded name. It includes the agents that only the catalog knows, because the
// gossip pool forgets failed members when all servers restart. It also includes the servers that autopilot has removed, which may still run.
func (s *Ops) members() map[string]member {
	all, st := map[string]member{}, s.Store.State()
	_, checks := st.MemberChecks(nil)
	for _, c := range checks {
		m := member{silence: inquiry.Failed}
		if node, ok := st.Node(c.Node); ok {
			m.agent = inquiry.AgentAt(node.ID, node.Address, 0)
		}
		all[catalog.Fold(c.Node)] = m
	}
	_, servers := st.CatalogService(nil, catalog.ServiceConsul, false)
	for _, i := range servers {
		if name := catalog.Fold(i.Node.Name); all[name] != (member{}) {
			all[name] = member{server: true, agent: all[name].agent, silence: inquiry.Failed}
		}
	}
	removed := map[string]bool{}
	for _, sv := range s.Store.Members().Removed() {
		if name := catalog.Fold(sv.Name); sv.MayRun() {
			all[name], removed[name] = member{server: true, silence: inquiry.Removed}, true
		}
	}
	for _, listed := range s.deps.Members(false) {
		name := catalog.Fold(listed.Name)
		m := member{server: listed.Tags["role"] == gossip.RoleServer, agent: inquiry.AgentAt(listed.Tags["id"], listed.Addr, listed.Port)}
		switch status := gossip.Status(listed.Status); {
		case status == gossip.StatusLeft:
			if known, ok := all[name]; ok && !removed[name] {
				known.left = true
				all[name] = known
			}
			continue
		case status == gossip.StatusFailed:
			m.silence = inquiry.Failed
		case m.server:
			m.silence = inquiry.Late
		}
		all[name] = m
	}
	return all
}

// leftSince returns the folded names of the members that this server's gossip lists as left, unless they are known to have left before
// a time. A revoked member counts as left at once.
func (s *Ops) leftSince(t time.Time) (names []string) {
	revoked, _ := s.deps.Enrolment.Revoked()
	for _, m := range s.deps.Members(false) {
		name, left := catalog.Fold(m.Name), gossip.Status(m.Status) == gossip.StatusLeft
		if (left && (m.Since.IsZero() || !m.Since.Before(t))) || (!left && revoked[name]) {
			names = append(names, name)
		}
	}
	return names
}

// askMembers asks the members of this datacenter through its servers.
func (s *Ops) askMembers(ctx context.Context, in *rpc.InquiryRequest) *rpc.InquiryReply {
	members := s.members()
	revoked, _ := s.deps.Enrolment.Revoked()
	out := &rpc.InquiryReply{Tally: in.Question.NewTally(), Exact: true}
	answered, reported := map[string]bool{}, inquiry.Gaps{}
	ids := map[string][]string{}
	for _, r := range s.askServers(ctx, &rpc.InquiryRequest{Question: in.Question, Audience: in.Audience}) {
		if r == nil || !out.Tally.Merge(r.Tally) {
			continue
		}
		reported.Merge(r.Gaps)
		out.Left = append(out.Left, r.Left...)
		for _, node := range r.Answered {
			answered[node], ids[node] = true, append(ids[node], r.IDs[node]...)
		}
	}
	for node, cause := range reported { // an agent can be connected although gossip does not reach it
		if _, listed := members[node]; !listed && cause == inquiry.Late {
			members[node] = member{}
		}
	}
	for node := range revoked {
		delete(members, node)
		if in.Question.Lookups == nil { // a wait would expect further answers over a connection that is about to close
			delete(answered, node)
		}
	}
	for node, m := range members {
		if m.server {
			out.Servers = append(out.Servers, node)
		}
		if len(in.Audience.Nodes) == 0 && !m.left {
			out.Roster = append(out.Roster, node)
		}
		if !answered[node] && in.Audience.Has(node, m.server) {
			out.Gaps.Add(node, cmp.Or(m.silence, reported[node], inquiry.Disconnected))
		}
	}
	out.Members = len(answered) + len(out.Gaps)
	out.Answered = slices.Collect(maps.Keys(answered))
	out.Enrolled = s.deps.Enrolment.RolesOf(out.Gaps)
	identify(out, members, ids)
	return out
}

// identify fills out.Agents and out.Namesakes. ids has the node IDs behind the answers.
func identify(out *rpc.InquiryReply, members map[string]member, ids map[string][]string) {
	out.Agents, out.Namesakes = map[string]inquiry.Agent{}, map[string][]inquiry.Agent{}
	for _, node := range out.Roster {
		out.Agents[node] = members[node].agent
	}
	for _, node := range out.Answered {
		listed := members[node].agent
		if listed.ID == "" && len(ids[node]) > 0 {
			listed.ID = ids[node][0]
		}
		out.Agents[node] = listed
		var agents []inquiry.Agent
		for _, id := range ids[node] {
			if id == listed.ID {
				agents = append(agents, listed)
			} else {
				agents = append(agents, inquiry.Agent{ID: id})
			}
		}
		if slices.ContainsFunc(agents, func(a inquiry.Agent) bool { return a != listed }) {
			out.Namesakes[node] = agents
		}
	}
}

// askServers returns the replies of the running servers. A server that does not answer has nil.
func (s *Ops) askServers(ctx context.Context, in *rpc.InquiryRequest) []*rpc.ServerInquiryReply {
	ctx, cancel := context.WithTimeout(ctx, rpc.PeerAnswerTime)
	defer cancel()
	servers := append(s.Peers(), s.Backend)
	replies := make([]*rpc.ServerInquiryReply, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			var err error
			replies[i], err = rpc.Call(ctx, server, rpc.InquireServer, in)
			if err != nil && causeOf(err) != inquiry.Silent && s.errorLog.Allow(s.Config.Datacenter, errorLogPause) {
				s.Log.Warn("a server has refused to ask its agents, so they count as unanswered; see the logs of the other servers", zap.Error(err))
			}
		})
	}
	wg.Wait()
	return replies
}

// askConnected serves rpc.InquireServer.
func (s *Ops) askConnected(ctx context.Context, in *rpc.InquiryRequest) (*rpc.ServerInquiryReply, error) {
	if err := s.admit(in); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, rpc.ServerAnswerTime)
	defer cancel()
	out := &rpc.ServerInquiryReply{Tally: in.Question.NewTally(), IDs: map[string][]string{}}
	if q := in.Question.Lookups; q != nil && len(in.Audience.Nodes) == 0 {
		out.Left = s.leftSince(q.Within.Before(time.Now()))
	}
	var mu sync.Mutex
	count := func(node string, server bool, a rpc.Answer) {
		mu.Lock()
		defer mu.Unlock()
		if out.Tally.Add(node, server, a) {
			out.Answered = append(out.Answered, node)
			if a.NodeID != "" {
				out.IDs[node] = append(out.IDs[node], catalog.Fold(a.NodeID))
			}
		} else {
			out.Gaps.Add(node, cmp.Or(a.Cause, inquiry.OldAgent))
		}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if self := catalog.Fold(s.Config.Node); in.Audience.Has(self, true) {
		wg.Go(func() {
			a := s.deps.Answer(ctx, in.Question)
			a.NodeID = s.Store.NodeID()
			count(self, true, a)
		})
	}
	return out, s.deps.AskClients(ctx, in.Question, in.Audience, func(node string, a rpc.Answer) { count(node, false, a) })
}
