package keys_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestRotationUnderLoad(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, 2 * time.Second} {
		t.Run(fmt.Sprint("pauses of ", pause), func(t *testing.T) {
			withSites(t, "1s1 1s2 1s3 1c1 2s1", firstKey, func(s site) {
				s.Distance("1", "2", 40*time.Millisecond)
				s.underLoad(func() {
					s.rotate(pause)
					s.pass(grace)
				})
				s.Now("the port", s.grants("1s1 1s2 1s3 2s1", lab.FirstKey, ""), s.grants("1s1 1s2 1s3 2s1", lab.SecondKey, everything))
			})
		})
	}
}

// remove takes a client agent out of the pool without its knowledge.
func (s site) remove(key string) {
	s.T.Helper()
	s.Eventually(time.Minute, key+" has failed", func() error {
		m, _ := s.Nodes["1s1"].Pools.LAN().Member(key)
		return lab.Unless(m.Status == gossip.StatusFailed, "it is %s", m.Status)
	})
	harness.Good(s.request("1s1", "PUT /v1/agent/force-leave/"+key+"?prune"))(s.T)
	s.pass(5 * time.Second)
}

func (s site) isLockedOut(key string) lab.Look {
	return func() error {
		value, err := s.request(key, "GET /v1/kv/key?raw&stale")
		return lab.Unless(err != nil, "%s reads %q, want a failure", key, value)
	}
}

func TestMachineMissesRotation(t *testing.T) {
	withSites(t, "1s1 1c1 1c2", firstKey, func(s site) {
		s.Down("1c2")
		s.remove("1c2")
		s.rotate(time.Second)
		s.Up("1c2")
		s.Consistently(40*time.Second, "it has the former key", s.isLockedOut("1c2"))
		s.Now("the status", s.reports("1c2", "gossip-key-differs", "encrypt"))
		n := s.Nodes["1c2"]
		s.Must(s.Stop(n))
		n.Args = append(n.Args, "-hcl="+encrypt(lab.SecondKey))
		s.Up("1c2")
		s.Eventually(lab.Recovery, "it has the new key", s.Answers("1c2", "web.service", "NOERROR 10.9.0.1"))
	})
}

// The machine keeps its connections to the server port, and only its gossip is blocked.
func TestRotationEndsOpenConnections(t *testing.T) {
	withSites(t, "1s1 1c1 1c2", firstKey, func(s site) {
		for _, other := range []string{"1s1", "1c1"} {
			s.Net.CutPort(s.Nodes["1c2"].IP, s.Nodes[other].IP, 8301)
			s.Net.CutPort(s.Nodes[other].IP, s.Nodes["1c2"].IP, 8301)
		}
		s.remove("1c2")
		harness.Good(s.request("1c2", "GET /v1/kv/key?raw"))(s.T)
		s.Now("it is subscribed", s.Answers("1c2", "web.service", "NOERROR 10.9.0.1"))
		s.rotate(time.Second)
		s.pass(grace)
		s.Place("1s1", "web", "10.9.0.9")
		s.Consistently(20*time.Second, "it has the former key", s.isLockedOut("1c2"))
		s.Now("it has not got the change", s.Answers("1c2", "web.service", "NOERROR stale 10.9.0.1"))
	})
}

func TestThreeRounds(t *testing.T) {
	const all, servers = "1s1 1s2 1s3 2s1 1c1", "1s1 1s2 1s3 2s1"
	firstRound := func(string) string {
		return encrypt(lab.FirstKey) + "encrypt_verify_incoming = false\nencrypt_verify_outgoing = false"
	}
	withSites(t, all, firstRound, func(s site) {
		s.Now("after round 1", s.reports("1c1", "gossip-unverified", "encrypt_verify_outgoing"))
		s.underLoad(func() {
			s.reload(all, "encrypt_verify_outgoing = true")
			s.Now("after round 2", s.grants(servers, "", everything), s.reports("1c1", "gossip-unverified", "encrypt_verify_incoming"))
			s.reload(all, "encrypt_verify_incoming = true")
			s.Now("after round 3", s.grants(servers, "", ""), s.reports("1c1", "gossip-unverified", ""))
			s.pass(grace)
		})
	})
}

func TestThirdRoundLocksOutAgentWithoutKey(t *testing.T) {
	firstRound := func(key string) string {
		if key == "1c2" {
			return ""
		}
		return encrypt(lab.FirstKey) + "encrypt_verify_incoming = false\nencrypt_verify_outgoing = false"
	}
	withSites(t, "1s1 1c1 1c2", firstRound, func(s site) {
		s.reload("1s1 1c1", "encrypt_verify_outgoing = true")
		s.reload("1s1 1c1", "encrypt_verify_incoming = true")
		s.Eventually(time.Minute, "it has failed", s.grants("1s1", "", ""))
		s.pass(grace)
		s.Now("its connections have ended", s.isLockedOut("1c2"), s.works)
	})
}

func TestKeyChangedOnlyInFiles(t *testing.T) {
	withSites(t, "1s1 1c1", firstKey, func(s site) {
		const unused, several = "gossip-key-unused", "gossip-keys-several"
		s.Now("at first", s.reports("1s1", unused, ""), s.reports("1s1", several, ""))
		for _, key := range s.Order {
			n := s.Nodes[key]
			s.Must(s.Stop(n))
			n.Args = append(n.Args, "-hcl="+encrypt(lab.SecondKey))
			s.Up(key)
			s.Eventually(lab.Recovery, key+" has restarted", s.works)
		}
		s.Now("the files are ignored", s.reports("1s1", unused, "LAN and WAN"), s.reports("1c1", unused, "LAN"))
		s.keyring("POST", lab.SecondKey)
		s.keyring("PUT", lab.SecondKey)
		s.Eventually(5*time.Second, "half way", s.reports("1s1", unused, ""), s.reports("1s1", several, "LAN and WAN"))
		s.keyring("DELETE", lab.FirstKey)
		s.Eventually(5*time.Second, "the key is replaced", s.reports("1s1", several, ""), s.reports("1c1", several, ""), s.reports("1c1", unused, ""))
	})
}
