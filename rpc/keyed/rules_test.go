package keyed

import "testing"

var verifying = Policy{VerifyIncoming: true, VerifyOutgoing: true}

func TestIncomingRules(t *testing.T) {
	keys := ringOf(t, 1, 2, 3)
	lanKey, wanKey, removed := keys[0], keys[1], keys[2]
	for name, tt := range map[string]struct {
		policy              Policy
		peers               Peers
		key                 *pair
		calls, raft, gossip bool
	}{
		"stranger":             {policy: verifying, gossip: true},
		"beside an old client": {policy: verifying, peers: Peers{OldMembers: true}, calls: true, gossip: true},
		"beside an old server": {policy: verifying, peers: Peers{OldMembers: true, OldServers: true}, calls: true, raft: true, gossip: true},
		"in round 2":           {policy: Policy{VerifyOutgoing: true}, calls: true, raft: true, gossip: true},
		"with certificates":    {policy: Policy{VerifyIncoming: true, Certificates: true}, calls: true, raft: true, gossip: true},
		"LAN key":              {policy: verifying, key: lanKey, calls: true, raft: true, gossip: true},
		"WAN key":              {policy: verifying, key: wanKey, calls: true, gossip: true},
		"removed key":          {policy: verifying, key: removed},
	} {
		r := &rules{Policy: tt.policy, Peers: tt.peers, lan: ring{lanKey}, wan: ring{wanKey}}
		for use, want := range map[Use]bool{Calls: tt.calls, Raft: tt.raft, Gossip: tt.gossip} {
			if err := r.permitIncoming(tt.key, use); (err == nil) != want {
				t.Errorf("%s: use %d gives %v, want it allowed: %t", name, use, err, want)
			}
		}
	}
}

func TestMethod(t *testing.T) {
	certified := Policy{VerifyIncoming: true, VerifyOutgoing: true, Certificates: true}
	for name, tt := range map[string]struct {
		policy         Policy
		stance         Stance
		hasTLS, proven bool
		want           Method
	}{
		"the server asks":                 {policy: verifying, stance: Asks, want: Proof},
		"it asks an agent with TLS":       {policy: certified, stance: Asks, hasTLS: true, want: Proof},
		"in round 1":                      {stance: Asks, want: NoProof},
		"it does not ask":                 {policy: verifying, stance: DoesNotAsk, want: NoProof},
		"it is unlisted":                  {policy: verifying, want: Proof},
		"it is unlisted, with TLS":        {policy: verifying, hasTLS: true, want: ProofIfKnown},
		"it is silent":                    {policy: verifying, stance: Silent, want: ProofIfKnown},
		"it is silent, and has proved":    {policy: verifying, stance: Silent, proven: true, want: Proof},
		"it is silent, with certificates": {policy: certified, stance: Silent, hasTLS: true, want: NoProof},
	} {
		to := Place{"dc1", "10.0.0.1:8300"}
		r := &rules{datacenter: "dc1", Policy: tt.policy, lan: ringOf(t, 1), proven: map[Place]bool{to: tt.proven}}
		if r.Servers = (map[Place]Stance{to: tt.stance}); r.method(to, tt.hasTLS) != tt.want {
			t.Errorf("%s: the method is %d, want %d", name, r.method(to, tt.hasTLS), tt.want)
		}
	}
}
