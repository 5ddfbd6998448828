package lab

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"consul.internal/rpc"
)

// Ask is like Node.Ask, and also returns the time that the answer took. A name such as "execute/web" executes a prepared query
// as HTTP does.
func (s *Sites) Ask(key, name string) (string, time.Duration) {
	s.T.Helper()
	n, began := s.Nodes[key], time.Now()
	if prepared, ok := strings.CutPrefix(name, "execute/"); ok {
		return s.execute(n, prepared), time.Since(began)
	}
	return n.Ask(name), time.Since(began)
}

func (s *Sites) execute(n *Node, prepared string) string {
	in := &rpc.QueryExecuteRequest{ReadOptions: rpc.ReadOptions{Target: rpc.Target{Token: s.Token}}, Query: prepared}
	out, err := rpc.Call(s.T.Context(), n.Caller, rpc.QueryExecute, in)
	if err != nil {
		return "SERVFAIL"
	}
	var addrs []string
	for _, i := range out.Instances {
		addrs = append(addrs, i.Node.Address)
	}
	slices.Sort(addrs)
	return summary(dns.RcodeSuccess, out.Stale, addrs)
}

// Answers returns a Look at whether each agent gives an answer for each name. Spaces separate the keys and the names.
func (s *Sites) Answers(keys, names, want string) Look {
	return func() error {
		_, err := s.compare(keys, names, want)
		return err
	}
}

// Expect is a single look at Answers. It returns the longest time that an answer took.
func (s *Sites) Expect(when, keys, names, want string) (longest time.Duration) {
	s.T.Helper()
	s.Now(when, func() (err error) {
		longest, err = s.compare(keys, names, want)
		return err
	})
	return longest
}

func (s *Sites) compare(keys, names, want string) (longest time.Duration, err error) {
	for key := range strings.FieldsSeq(keys) {
		for name := range strings.FieldsSeq(names) {
			got, took := s.Ask(key, name)
			longest = max(longest, took)
			if got != want {
				err = errors.Join(err, fmt.Errorf("%s answers %q for %s, want %q", key, got, name, want))
			}
		}
	}
	return longest, err
}
