package server

import (
	"context"
	"sync"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// tokenUsers lists the DNS tokens of this datacenter's agents, and the tokens that have the node identity of a running agent.
func (s *Server) tokenUsers(ctx context.Context, in *rpc.TokenUsersRequest) (*acl.TokenUsers, error) {
	if err := s.CheckDatacenter(in.Target); err != nil {
		return nil, err
	}
	v, err := s.Filter(ctx, in.Target)
	if err == nil {
		err = v.Need(acl.ACL, "", acl.Read)
	}
	if err != nil {
		return nil, err
	}
	out, stored := new(acl.TokenUsers), s.Store.State().ACLs(nil)
	add := func(t *acl.Token, node string) {
		if !v.MayRead(acl.Node, node) {
			node = ""
		}
		if t != nil {
			out.Add(t.AccessorID, node)
		}
	}
	secrets := s.deps.Feed.SubscriberTokens()
	secrets[s.Config.Node] = s.deps.DNSToken()
	running := map[string]bool{}
	for node, secret := range secrets {
		running[catalog.Fold(node)] = true
		if secret == "" {
			add(stored.Token(acl.AnonymousID), node)
		} else {
			add(stored.TokenBySecret(secret), node)
		}
	}
	_, tokens := stored.Tokens()
	for _, t := range tokens {
		for _, id := range t.NodeIdentities {
			if id.Datacenter == s.Config.Datacenter && running[catalog.Fold(id.NodeName)] {
				add(t, id.NodeName)
			}
		}
	}
	if !in.Local {
		s.addUsersOfPeers(ctx, in.Target, out)
	}
	return out, nil
}

func (s *Server) addUsersOfPeers(ctx context.Context, t rpc.Target, to *acl.TokenUsers) {
	ctx, cancel := context.WithTimeout(ctx, rpc.ACLTokenUsers.Takes)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, peer := range s.Peers() {
		wg.Go(func() {
			theirs, err := rpc.Call(ctx, peer, rpc.ACLTokenUsers, &rpc.TokenUsersRequest{Target: t, Local: true})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				to.Incomplete = true
				return
			}
			for accessor, nodes := range theirs.Nodes {
				to.Add(accessor, nodes...)
			}
		})
	}
}
