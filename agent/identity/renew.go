package identity

import (
	"context"
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/sleep"
	"consul.internal/model/trust"
	"consul.internal/rpc"
	"consul.internal/rpc/enroll"
)

const (
	// lookEvery is how often a server looks for work that no event announces.
	lookEvery = 2 * time.Second
	// The pause between two exchanges doubles from firstPause to longestPause while the exchanges bring no updates.
	firstPause, longestPause = 250 * time.Millisecond, 10 * time.Second
	// longestClientPause replaces longestPause on a client agent. A new root may arrive during a pause, and the former secrets of
	// the agent's tokens then work for only eight more seconds.
	longestClientPause = 4 * time.Second
	// refusedPause is the pause after a refusal, which is unlikely to end without an operator's action.
	refusedPause = 30 * time.Second
	// silentPause is the longest pause between two attempts to contact a server that is silent in gossip.
	silentPause = 10 * time.Minute
	// exchangeEvery is the longest time between two exchanges. This periodic exchange renews a branch's intermediate certificate.
	exchangeEvery = 24 * time.Hour
	// secretsDue is how long after a new root a client agent keeps asking for its new secrets. If they take longer, the servers are
	// waiting for an upgrade or a leader.
	secretsDue = 30 * time.Second
	// maxContacts is how many addresses of a datacenter's servers are saved.
	maxContacts = 8
	// anyHub is a placeholder for the datacenter that a branch reaches at federation.link.
	anyHub = ""
)

// runServer stays in sync with each site that is not a branch or, on a branch server, with the hub. The servers of one site
// receive updates through raft, so they exchange with each other only while they have no leader or are ahead of the leader.
func (k *Keeper) runServer(ctx context.Context) {
	self := k.State().Self
	own, running := self.Site.Datacenter, map[trust.Site]context.CancelFunc{}
	if self.Site.Branch {
		k.wg.Go(func() { k.keepUpWith(ctx, anyHub) })
	} else if k.State().Ledger.Rebuild.Epoch > 0 {
		k.wg.Go(func() { k.meetJoinedSite(ctx) })
	}
	k.wg.Go(func() { k.keepOwnSite(ctx) })
	for ctx.Err() == nil {
		s := k.State()
		sites := slices.DeleteFunc(s.Ledger.Sites(), func(o trust.Site) bool { return self.Site.Branch || o.Branch || o.Datacenter == own })
		for site, stop := range running {
			if !slices.Contains(sites, site) {
				stop()
			}
		}
		for _, site := range sites {
			if running[site] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[site] = stop
				k.wg.Go(func() { k.keepUpWith(ctx, site.Datacenter) })
			}
		}
		select {
		case <-s.Changed:
		case <-ctx.Done():
		}
	}
}

// keepOwnSite renews a server's certificate, finds its peers while it has no leader, and requests the creation of its missing tokens.
func (k *Keeper) keepOwnSite(ctx context.Context) {
	self := k.State().Self
	for round := 1; ctx.Err() == nil; round++ {
		k.saveServers()
		s := k.State()
		if !k.deps.HasLeader() && len(s.Ledger.ServersOf(self.Site)) > 1 {
			_, _, _ = k.exchange(ctx, self.Site.Datacenter) // exchange logs the error
		} else if k.deps.HasLeader() {
			k.noteExchange(self.Site.Datacenter, nil)
			k.repeatObjection(ctx)
			if k.deps.AheadOfLeader() { // a site that only dials out tells its news to one server, and the leader cannot ask it
				_, _, _ = k.exchange(ctx, self.Site.Datacenter) // the next round tries another peer
			}
			if k.deps.Secrets(self.Accessors) != k.State().Secrets() {
				k.admitSelf(ctx, self.Site.Datacenter)
			}
		}
		sleep.For(ctx, sleep.Doubled(round/5, 100*time.Millisecond, lookEvery)) // a new server needs its tokens at once
	}
}

// admitSelf asks a datacenter's leader to create this server's tokens for that datacenter, and fetches their secrets.
func (k *Keeper) admitSelf(ctx context.Context, datacenter string) {
	out, err := k.admit(ctx, datacenter, rpc.AdmitRequest{Machine: k.State().Self, Seed: k.State().Seed(), Fetches: true})
	if err != nil {
		k.log.Debug("could not have this server's tokens created; retrying", zap.String("datacenter", datacenter), zap.Error(err))
		return
	}
	k.change(func(id *trust.Identity) { id.TakeSecrets(out.Secrets) })
}

func (k *Keeper) admit(ctx context.Context, datacenter string, in rpc.AdmitRequest) (*rpc.AdmitReply, error) {
	in.Target = rpc.Target{Datacenter: datacenter, Token: k.State().Ledger.Password()}
	return rpc.Call(ctx, k.deps.Caller, rpc.EnrolAdmit, &in)
}

// keepUpWith performs an exchange with a datacenter, waits until another is needed, and repeats until ctx is done.
func (k *Keeper) keepUpWith(ctx context.Context, datacenter string) {
	defer k.noteExchange(datacenter, nil)
	longest := longestPause
	if !k.State().Self.Server {
		longest = longestClientPause
	}
	var admitting atomic.Bool
	for futile := 0; ctx.Err() == nil; {
		before := k.State()
		answered, version, err := k.exchange(ctx, datacenter)
		began := time.Now()
		switch {
		case err == nil:
			k.awaitNews(ctx, answered, version, before)
		case errors.Is(err, fault.Denied):
			sleep.For(ctx, sleep.Backoff(futile, firstPause, refusedPause))
			began = time.Now()
		case before.Self.HoldsRoot() && datacenter == k.deps.Primary() && admitting.CompareAndSwap(false, true):
			// Unlike an exchange, a call can take a relay. But it is retried in vain until an exchange has brought the newest root.
			k.wg.Go(func() {
				defer admitting.Store(false)
				k.admitSelf(ctx, datacenter)
			})
		}
		futile++
		if k.State().Version != before.Version || time.Since(began) > longestPause {
			futile = 0
		}
		k.pause(ctx, datacenter, sleep.Backoff(futile, firstPause, longest))
	}
}

// TokenRefused tells the Keeper that a server has refused a token, which may have a new secret. It does not block.
func (k *Keeper) TokenRefused() { notify.Signal(k.tokenRefused) }

// pause waits between two exchanges. A refused token ends the wait early for the datacenter that holds the token's secret,
// because a machine that returns from an outage cannot answer DNS queries without that secret.
func (k *Keeper) pause(ctx context.Context, datacenter string, d time.Duration) {
	refused := k.tokenRefused
	if k.State().Self.Server && datacenter != k.deps.Primary() {
		refused = nil
	}
	over := time.After(d)
	sleep.For(ctx, min(d, firstPause))
	select {
	case <-over:
	case <-refused:
	case <-ctx.Done():
	}
}

// askSilentServers performs exchanges with the known servers from which the agent receives no gossip, because the two may have
// different gossip keys. A client agent misses a key if the server that it watches is partitioned or stolen. A server whose disk was put
// back has an old key, and may not even know its peers.
func (k *Keeper) askSilentServers(ctx context.Context) {
	var silent []string
	var due time.Time
	for round := 0; sleep.For(ctx, lookEvery); {
		own, live := k.State().Self.Site.Datacenter, k.deps.LivePorts()
		known, _ := k.deps.Servers(own, false)
		known = distinct(slices.Concat(k.State().Contacts[own], known, k.deps.SilentPorts()))
		now := slices.DeleteFunc(known, func(addr string) bool { return slices.Contains(live, addr) })
		if !slices.Equal(now, silent) {
			silent, round = now, 0
		} else if time.Now().Before(due) {
			continue
		}
		var refusing []*trust.Machine
		for _, addr := range silent {
			if peer := k.askServer(ctx, addr); peer != nil {
				refusing = append(refusing, peer)
			}
		}
		k.refusing.Store(&refusing)
		round++
		due = time.Now().Add(sleep.Backoff(round, lookEvery, silentPause))
	}
}

// askServer makes an exchange with the server of this machine's site at addr. It returns that server if it refuses this machine.
func (k *Keeper) askServer(ctx context.Context, addr string) (refusing *trust.Machine) {
	own := k.State().Self.Site.Datacenter
	peer, out, err := k.exchangeAt(ctx, k.deps.Dial, addr, own)
	_, stale := errors.AsType[staleRefusal](err)
	switch {
	case err == nil:
		_ = k.accept(ctx, own, peer, out) // the next exchange tries the join again
	case peer != nil && (stale || errors.Is(err, fault.Denied)):
		return peer.Machine
	}
	return nil
}

// awaitNews returns when another exchange is needed. A failed call counts too, because outdated keys may be its cause.
// offered is this agent's state at the start of the last exchange.
func (k *Keeper) awaitNews(ctx context.Context, datacenter string, version trust.Version, offered *State) {
	ctx, cancel := context.WithTimeout(ctx, sleep.Jitter(k.exchangeInterval()))
	defer cancel()
	self := offered.Self
	in := &rpc.EnrolWatchRequest{Version: trust.Version{Clients: version.Clients}, Accessors: self.Accessors}
	if self.Server {
		in.Version, in.Accessors = trust.Version{Servers: version.Servers}, self.Global(self.Accessors)
		k.wg.Go(func() {
			defer cancel()
			k.awaitOwnNews(ctx, offered)
		})
	} else {
		k.wg.Go(func() {
			defer cancel()
			k.awaitMissedSecrets(ctx)
		})
	}
	in.ReadOptions = rpc.ReadOptions{Target: rpc.Target{Datacenter: datacenter}, Consistency: rpc.Stale, MinIndex: 1}
	for !k.State().NeedsRenewal(time.Now()) {
		in.Digests = k.State().Secrets().Digests()
		if self.Server {
			in.Digests = self.Global(in.Digests)
		}
		out, err := rpc.Call(ctx, k.deps.Caller, rpc.EnrolWatch, in)
		if err == nil && out.LacksToken && self.Server {
			k.admitSelf(ctx, k.deps.Primary())
		}
		if err != nil || out.Outdated || out.LacksToken {
			return
		}
		k.Merge(new(trust.Ledger))
	}
}

// awaitOwnNews returns when this server has updates that it has not yet offered to other sites, or when ctx is done.
func (k *Keeper) awaitOwnNews(ctx context.Context, offered *State) {
	for s := k.State(); s.Version.Servers == offered.Version.Servers && ctx.Err() == nil; s = k.State() {
		select {
		case <-s.Changed:
		case <-ctx.Done():
		}
	}
}

// awaitMissedSecrets returns when a client agent may have missed new secrets, or when ctx is done. The server that the agent watches
// reports no change while it is cut off from its leader, so the agent must then ask another server.
func (k *Keeper) awaitMissedSecrets(ctx context.Context) {
	var overdue <-chan time.Time
	s := k.State()
	generation, _ := trust.GenerationOf(s.Self.Accessors.DNS, s.Secrets().DNS)
	if generation < s.TokenGeneration && time.Since(s.NewTokens) < secretsDue {
		overdue = time.After(time.Second)
	}
	select {
	case <-overdue:
	case <-k.tokenRefused:
	case <-ctx.Done():
	}
}

// exchange tries the servers of a datacenter until one answers, and returns that server's datacenter and version.
func (k *Keeper) exchange(ctx context.Context, datacenter string) (answered string, _ trust.Version, failure error) {
	var unjoined error // the next exchange tries the join again
	defer func() {
		k.noteExchange(datacenter, failure)
		if datacenter == k.State().Self.Site.Datacenter {
			k.gossipFails.Store(errors.Is(unjoined, fault.Unavailable))
		}
	}()
	addrs, dial := k.addresses(datacenter)
	failure = fault.Newf(fault.NoRoute, "no address of a server is known")
	for _, addr := range addrs {
		peer, out, err := k.exchangeAt(ctx, dial, addr, datacenter)
		if err != nil {
			failure = moreTelling(failure, err)
			continue
		}
		unjoined = k.accept(ctx, datacenter, peer, out)
		return peer.Site.Datacenter, out.Version, nil
	}
	return "", trust.Version{}, failure
}

// GossipFails reports whether a server of this datacenter has answered the last exchange, but not the join that followed.
func (k *Keeper) GossipFails() bool { return k.gossipFails.Load() }

// addresses returns the server ports at which a datacenter may answer, the likeliest first, and the function that dials them.
func (k *Keeper) addresses(datacenter string) ([]string, Dial) {
	s, dial := k.State(), k.deps.Dial
	remote := datacenter != s.Self.Site.Datacenter
	addrs, _ := k.deps.Servers(datacenter, remote)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if remote && len(k.deps.Hubs) > 0 {
		addrs, dial = slices.Concat(k.deps.Hubs, addrs), k.deps.DialHub
	}
	addrs = slices.Concat(addrs, k.contactsOf(datacenter))
	if !remote || len(addrs) == 0 {
		hosts := k.deps.JoinHosts(remote)
		rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		addrs = append(addrs, hosts[:min(len(hosts), maxContacts)]...)
	}
	return distinct(addrs), dial
}

// accept applies the updates in a server's answer, and the new certificate if a renewal is due. It returns an error if this agent
// has not joined that server's pool afterwards.
func (k *Keeper) accept(ctx context.Context, datacenter string, peer *source, out *enroll.Answer) error {
	recognized := false
	k.change(func(id *trust.Identity) {
		behind := peer.isBehind(id)
		if recognized = k.receive(id, peer, out.Ledger); !recognized {
			return
		}
		offered := &trust.Identity{Chain: out.Chain, Ledger: id.Ledger}
		if id.NeedsRenewal(time.Now()) && !offered.NeedsRenewal(time.Now()) {
			id.Chain = out.Chain
		}
		k.addContacts(id, peer.Site.Datacenter, out.Servers)
		switch {
		case id.Self.Server:
		case out.Unconfirmed || behind:
			id.TakeNewerSecrets(out.Secrets)
		default: // the leader decides, also for older secrets
			id.TakeSecrets(out.Secrets)
		}
	})
	if !recognized {
		return fault.Newf(fault.Denied, `server %s is not part of this machine's cluster, or waits for a confirmation: run "consul status"`, peer.Name)
	}
	defer k.noteClock(peer.Name, out.Clock)
	if !k.State().Self.Server {
		k.noteAge(peer, out)
	}
	if datacenter == k.State().Self.Site.Datacenter || len(k.deps.Hubs) == 0 {
		return k.deps.Rejoin(ctx, datacenter, out.Gossip)
	}
	return nil
}

// exchangeAt makes an exchange with a datacenter's server at addr. A server that is behind gets this server's secrets in a second
// exchange, after its first answer has shown that it has no claims.
func (k *Keeper) exchangeAt(ctx context.Context, dial Dial, addr, datacenter string) (*source, *enroll.Answer, error) {
	if datacenter != k.State().Self.Site.Datacenter {
		if err := k.inquire(ctx, dial, addr); err != nil {
			return nil, nil, err
		}
	}
	peer, out, withheld, err := k.exchangeOnce(ctx, dial, addr, datacenter, "")
	if err != nil || (!withheld && !out.Held) {
		return peer, out, err
	}
	switch s := k.screen(peer, out.Ledger); {
	case out.Held:
		return nil, nil, heldError{peer.Name, peer.Site.Datacenter}
	case peer.isHeld(s.Identity):
		return nil, nil, fault.Newf(fault.Conflict, `server %s has missed a new root, and its changes await a confirmation: run "consul status"`, peer.Name)
	}
	peer, out, _, err = k.exchangeOnce(ctx, dial, addr, datacenter, peer.ID())
	return peer, out, err
}

// exchangeOnce sends one offer. It withholds a server's secrets from a peer that is behind, unless that peer has the ID cleared and
// is still not held.
//
// The dial, the handshake and the search for former servers can each take seconds, so the offer comes from the state after them.
// An earlier ledger could lack a thief's record, and the peer would then answer with its new root.
func (k *Keeper) exchangeOnce(ctx context.Context, dial Dial, addr, datacenter, cleared string) (peer *source, _ *enroll.Answer,
	withheld bool, _ error) {
	presented := k.State().Identity
	out, err := dial.exchange(ctx, addr, presented, func(chain []*x509.Certificate) (*enroll.Offer, error) {
		s, witness := k.State(), enroll.Follows
		m, err := s.serverOf(datacenter, chain)
		if err == nil && s.Ledger.IsOfUnknownRebuild(m) {
			witness = k.witness(ctx, m.Site)
			s = k.State()
			m, err = s.serverOf(datacenter, chain)
		}
		if err != nil {
			return nil, err
		}
		if !slices.Equal(presented.Chain[0], s.Chain[0]) { // the peer would judge the offer by the root of the former certificate
			return nil, fault.Newf(fault.Unavailable, "this machine has renewed its certificate while it connected: try again")
		}
		peer = &source{Machine: m, chain: chain}
		if !s.Self.Server {
			return &enroll.Offer{Seed: s.Seed(), Fetches: true, Digests: s.Secrets().Digests(), Witness: witness, Keys: k.keyReport(s)}, nil
		}
		l := s.Ledger.For(&s.Self, m)
		if withheld = peer.isHeld(s.Identity) || (m.ID() != cleared && peer.isBehind(s.Identity)); withheld {
			l = l.WithoutSecrets()
		}
		return &enroll.Offer{Ledger: l, Witness: witness, Abandoned: s.Abandoned}, nil
	})
	switch {
	case err == nil:
		peer.abandoned = out.Abandoned
	case errors.Is(err, fault.Denied) && peer != nil && peer.isBehind(k.State().Identity):
		err = staleRefusal{trust.StaleRefusal{Server: peer.Name, Datacenter: peer.Site.Datacenter}}
	}
	return peer, out, withheld, err
}

// serverOf returns the machine that has presented chain, or an error unless that is another trusted server of the datacenter.
func (s *State) serverOf(datacenter string, chain []*x509.Certificate) (*trust.Machine, error) {
	m, err := s.Ledger.Recognize(chain)
	if err != nil {
		return nil, fault.Newf(fault.Unavailable, "this machine does not trust it: %v", err)
	}
	expected := m.Site == s.Self.Site && m.Server && m.Key != s.Self.Key
	if datacenter != s.Self.Site.Datacenter {
		expected = m.HoldsRoot() && (datacenter == anyHub || datacenter == m.Site.Datacenter)
	}
	if !expected {
		return nil, fault.Newf(fault.NoRoute, "the address leads to machine %s of %s", m.Name, m.Site.Datacenter)
	}
	return m, nil
}

// noteExchange records and logs a refusal. Other components already report servers that do not answer.
func (k *Keeper) noteExchange(datacenter string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case err == nil:
		delete(k.refusals, datacenter)
		delete(k.obstacles, datacenter)
	case isObstacle(err):
		if k.obstacles[datacenter] == nil {
			k.log.Warn(`could not exchange ledgers, because one side has missed a new root; run "consul status"`, zap.Error(err))
		}
		k.obstacles[datacenter] = err
		if isHold(err) && datacenter != k.State().Self.Site.Datacenter { // it has learned of this server since it refused it
			delete(k.refusals, datacenter)
		}
	case errors.Is(err, fault.Denied) && k.refusals[datacenter] == "":
		k.refusals[datacenter] = err.Error()
		if isHold(k.obstacles[datacenter]) { // a revocation has ended the hold
			delete(k.obstacles, datacenter)
		}
		k.log.Error("the servers refuse this machine's identity", zap.Error(err))
	default:
		k.log.Debug("could not renew this machine's identity; retrying", zap.String("datacenter", datacenter), zap.Error(err))
	}
	if s := k.State(); s.Refused != (k.refusals[s.Self.Site.Datacenter] != "") {
		_ = k.publish(s.Identity) // this identity was published before
	}
}

// distinct removes repeated addresses, and keeps the order.
func distinct(addrs []string) (out []string) {
	for _, addr := range addrs {
		if !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	return out
}
