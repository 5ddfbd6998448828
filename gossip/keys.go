package gossip

import (
	"context"
	"fmt"
	"slices"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/internal/notify"
	"consul.internal/internal/shell"
	"github.com/hashicorp/serf/serf"
)

// KeyResult aggregates the members' responses to a keyring operation.
type KeyResult struct {
	Messages    map[string]string // error or informational message from each node
	NumNodes    int
	NumResp     int
	NumErr      int
	Unanswered  []string       // nodes that did not answer in time
	Keys        map[string]int // number of nodes that have each key installed
	PrimaryKeys map[string]int // number of nodes that encrypt with each key

	primary map[string]string // each node's primary key
}

// keyTimeout is the minimum timeout for keyring responses. Even with 30 % packet loss a request
// reaches all members within a second, so the timeout expires only if a member has just failed.
const keyTimeout = 5 * time.Second

// KeyOp is an operation on the keyrings of all members.
type KeyOp string

const (
	InstallKey KeyOp = "install-key" // add a key for decryption
	UseKey     KeyOp = "use-key"     // encrypt with an installed key
	RemoveKey  KeyOp = "remove-key"  // remove a key that is not used for encryption
	ListKeys   KeyOp = "list-keys"
)

// Keyring performs op on the keyrings of all members, including this one. It returns an error
// unless every member succeeded; the result is valid either way. The relay argument is the number
// of other members through which each response is also relayed.
func (p *Pool) Keyring(ctx context.Context, op KeyOp, key string, relay uint8) (KeyResult, error) {
	res := KeyResult{Messages: map[string]string{}, Keys: map[string]int{}, PrimaryKeys: map[string]int{}, primary: map[string]string{}}
	var raw []byte
	if op != ListKeys {
		var err error
		if raw, err = ParseKey(key); err != nil {
			return res, err
		}
	}
	if err := p.usable(); err != nil {
		return res, err
	}
	ask, err := encode(msgKeyRequest, struct{ Key []byte }{raw})
	if err != nil {
		return res, err
	}
	missing := map[string]bool{}
	for _, m := range p.Members() {
		if m.Status == StatusAlive || m.Status == StatusLeaving {
			missing[m.Name] = true
		}
	}
	res.NumNodes = len(missing)
	params := &serf.QueryParam{RelayFactor: relay, Timeout: max(p.serf.DefaultQueryTimeout(), keyTimeout)}
	p.filter.pace.messagePending()
	notify.Signal(p.queried)
	answers, err := p.serf.Query(serf.InternalQueryPrefix+string(op), ask, params)
	if err != nil {
		return res, fault.With(fault.Unavailable, err)
	}
	defer answers.Close()
	for len(missing) > 0 {
		select {
		case a, ok := <-answers.ResponseCh():
			if !ok {
				return res.finish(missing)
			}
			if missing[a.From] {
				delete(missing, a.From)
				res.add(a)
			}
		case <-ctx.Done():
			_, _ = res.finish(missing) // adds the missing nodes
			return res, ctx.Err()
		case <-p.ctx.Done():
			return res, errClosed
		}
	}
	return res.finish(missing)
}

// EncryptsWith reports whether key is this member's primary key.
func (p *Pool) EncryptsWith(key string) bool {
	return p.keys != nil && EncodeKey(p.keys.GetPrimaryKey()) == key
}

// CheckRemoval returns an error if removing key could lock a member out. Every member that has not
// left must confirm that it encrypts with the primary key; the map gives a reason and a remedy for
// each that does not. Both results are nil if the removal would fail anyway or change nothing.
func (p *Pool) CheckRemoval(ctx context.Context, key string, relay uint8) (map[string]string, error) {
	return p.CheckRemovalAmong(ctx, key, relay, p.Members)
}

// CheckRemovalAmong is like CheckRemoval, for a caller that knows more members than the pool does.
func (p *Pool) CheckRemovalAmong(ctx context.Context, key string, relay uint8, all func() []Member) (map[string]string, error) {
	raw, err := ParseKey(key)
	if err != nil || p.keys == nil {
		return nil, nil // Keyring reports either error
	}
	key = EncodeKey(raw)
	list, err := p.Keyring(ctx, ListKeys, "", relay)
	if err != nil && (list.NumResp == 0 || ctx.Err() != nil) {
		return nil, err
	}
	if err == nil && ((list.Keys[key] == 0 && len(list.Messages) == 0) || list.PrimaryKeys[key] == list.NumNodes) {
		return nil, nil // the key is on no member or is primary on all; Messages would flag a truncated list
	}
	absent := func(m Member) string {
		return `start it with the new key in encrypt, or give it up with "consul force-leave ` + shell.Args(m.Name) + `"`
	}
	members := map[string]string{}
	for _, m := range all() {
		switch primary := list.primary[m.Name]; {
		case m.Status == StatusLeft:
		case m.Status == StatusFailed:
			members[m.Name] = "has failed; " + absent(m)
		case primary == "":
			members[m.Name] = "did not report a key; try again, " + absent(m)
		case primary == key || (!p.EncryptsWith(key) && !p.EncryptsWith(primary)):
			members[m.Name] = `encrypts with another key; repeat "consul keyring -install=KEY" and "-use=KEY" with the new key`
		}
	}
	if len(members) == 0 {
		return nil, nil
	}
	return members, fault.Newf(fault.Conflict,
		"the gossip key was not removed, because some members may lack the new primary key: check with \"consul keyring -list-primary\"")
}

func (r *KeyResult) add(a serf.NodeResponse) {
	r.NumResp++
	var response struct {
		Result     bool
		Message    string
		Keys       []string
		PrimaryKey string
	}
	if len(a.Payload) == 0 || a.Payload[0] != msgKeyResponse || !decode(a.Payload[1:], &response) {
		r.NumErr++
		r.Messages[a.From] = "invalid response"
		return
	}
	if !response.Result {
		r.NumErr++
	}
	if response.Message != "" || !response.Result {
		r.Messages[a.From] = response.Message
	}
	for _, k := range response.Keys {
		r.Keys[k]++
	}
	if response.PrimaryKey != "" {
		r.PrimaryKeys[response.PrimaryKey]++
		r.primary[a.From] = response.PrimaryKey
	}
}

func (r *KeyResult) finish(missing map[string]bool) (KeyResult, error) {
	for name := range missing {
		r.Unanswered = append(r.Unanswered, name)
		r.Messages[name] = "did not answer"
	}
	slices.Sort(r.Unanswered)
	switch {
	case r.NumErr > 0:
		return *r, fault.With(fault.Conflict, fmt.Errorf("%d/%d nodes reported failure", r.NumErr, r.NumNodes))
	case len(missing) > 0:
		return *r, fault.With(fault.Unavailable, fmt.Errorf("%d/%d nodes reported success", r.NumResp, r.NumNodes))
	}
	return *r, nil
}
