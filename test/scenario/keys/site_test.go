package keys_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"consul.internal/gossip"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/sleep"
	"consul.internal/model/condition"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

const (
	everything = "calls names raft"
	// grace is the time within which a connection ends that is no longer allowed.
	grace = 11 * time.Second
)

type site struct{ *lab.Sites }

func encrypt(key string) string { return fmt.Sprintf("encrypt = %q\n", key) }

func firstKey(string) string { return encrypt(lab.FirstKey) }

// withSites runs test when each datacenter has an instance of web, and 1c1 has answers for all of them.
func withSites(t *testing.T, keys string, hcl func(key string) string, test func(site)) {
	t.Parallel()
	lab.WithSites(t, keys, hcl, func(s *lab.Sites) {
		s.PlaceEverywhere()
		s.Eventually(lab.Recovery, "the sites work", site{s}.works)
		test(site{s})
	})
}

// pass lets fake time pass.
func (site) pass(d time.Duration) { time.Sleep(d) }

func (s site) request(at, line string) (string, error) {
	status, body := s.Nodes[at].Send(s.Token, line)
	return body, lab.Unless(status == http.StatusOK, "%.40s at %s: %d %s", line, at, status, body)
}

// works writes to every datacenter through 1c1, and looks up their names there.
func (s site) works() (all error) {
	for _, dc := range []string{"1", "2"} {
		if s.Nodes[dc+"s1"] == nil {
			continue
		}
		_, err := s.request("1c1", "PUT /v1/kv/key?dc=dc"+dc+" value")
		all = errors.Join(all, err, s.Answers("1c1", "web.service.dc"+dc, "NOERROR 10.9.0."+dc)())
	}
	return all
}

// underLoad runs steps, and fails the test if a write or lookup fails meanwhile, or if dc1 elects another leader.
func (s site) underLoad(steps func()) {
	s.T.Helper()
	term := func() uint64 { return harness.Good(s.Nodes["1s1"].Store.Members().Stats())(s.T).LastTerm }
	before := term()
	ctx, cancel := context.WithCancel(s.T.Context())
	var load sync.WaitGroup
	load.Go(func() {
		for sleep.For(ctx, 50*time.Millisecond) {
			if err := s.works(); err != nil {
				s.T.Errorf("under load, at %v: %v", time.Since(s.Began), err)
				return
			}
		}
	})
	defer load.Wait()
	defer cancel()
	if steps(); term() != before {
		s.T.Errorf("the term is %d, want %d as before", term(), before)
	}
}

// grants holds if each of the servers gives a stranger that proves a key exactly so much. The key may be "".
func (s site) grants(servers, key, want string) lab.Look {
	return s.Each(servers, func(n *lab.Node) error {
		got := lab.Stranger{Network: s.Net.Host("10.7.7.7"), Key: key}.Gets(s.T, n.IP+":8300")
		return lab.Unless(got == want, "a stranger with the key %q gets %q, want %q", key, got, want)
	})
}

func (s site) keyring(method, key string) {
	s.T.Helper()
	harness.Good(s.request("1s1", fmt.Sprintf(`%s /v1/operator/keyring {"Key":%q}`, method, key)))(s.T)
}

func (s site) rotate(pause time.Duration) {
	s.T.Helper()
	for _, step := range [][2]string{{"POST", lab.SecondKey}, {"PUT", lab.SecondKey}, {"DELETE", lab.FirstKey}} {
		s.keyring(step[0], step[1])
		s.pass(pause)
	}
}

// reload applies further settings to agents, one after the other.
func (s site) reload(keys, hcl string) {
	s.T.Helper()
	for key := range strings.FieldsSeq(keys) {
		n := s.Nodes[key]
		n.Args = append(n.Args, "-hcl="+hcl)
		s.Must(n.Reload(harness.Good(n.Load())(s.T)))
		s.pass(time.Second)
	}
}

// passAsOld makes an agent announce itself like one of 0.8.0.
func (s site) passAsOld(key string) {
	s.T.Helper()
	pools, edit := s.Nodes[key].Pools, func(tags map[string]string) {
		delete(tags, gossip.TagKey)
		tags["build"] = "1.21.0+0.8.0:7b9dedf8"
	}
	if s.Must(pools.LAN().EditTags(edit)); pools.WAN() != nil {
		s.Must(pools.WAN().EditTags(edit))
	}
}

// reports holds if the status at an agent has a finding with a code and a text. For the text "", there must be no such finding.
func (s site) reports(at string, code condition.Code, text string) lab.Look {
	return func() error {
		body, err := s.request(at, "GET "+situation.Path)
		var r situation.Report
		err = errors.Join(err, json.Unmarshal([]byte(body), &r))
		found := slices.ContainsFunc(r.Findings, func(f situation.Finding) bool { return f.Code == code && strings.Contains(f.Text+f.Next, text) })
		return errors.Join(err, lab.Unless(found == (text != ""), "the status at %s is %s, want %s with %q", at, body, code, text))
	}
}
