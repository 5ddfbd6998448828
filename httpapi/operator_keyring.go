package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/rpc"
)

// maxRelay is the maximum value of the ?relay-factor parameter.
const maxRelay = 5

// keyringOps maps HTTP methods to keyring operations.
var keyringOps = map[string]rpc.KeyringOp{
	http.MethodGet:    rpc.KeyringList,
	http.MethodPost:   rpc.KeyringInstall,
	http.MethodPut:    rpc.KeyringUse,
	http.MethodDelete: rpc.KeyringRemove,
}

// keyringPool describes one gossip pool in the GET /v1/operator/keyring response.
type keyringPool struct {
	WAN         bool
	Datacenter  string
	Segment     string            // always ""
	Messages    map[string]string `json:",omitempty"`
	Keys        map[string]int
	PrimaryKeys map[string]int
	NumNodes    int
}

func (s operatorAPI) keyring(_ http.ResponseWriter, r *http.Request) (any, error) {
	in, err := keyringRequest(r)
	if err != nil {
		return nil, err
	}
	out, err := s.callKeyring(r, in)
	if err != nil {
		return nil, edge.Remote(err)
	}
	// If this datacenter could not remove the key, keep it in the remote datacenters too.
	refused := in.Op == rpc.KeyringRemove && keyringErrors(out.Pools) != nil
	if !in.LocalOnly && !refused && !out.OwnKeys {
		more, err := s.remoteKeyrings(r, in)
		if err != nil {
			return nil, edge.Remote(err)
		}
		out.Pools = append(out.Pools, more...)
	}
	if err := keyringErrors(out.Pools); err != nil {
		return nil, edge.Remote(err)
	}
	if in.Op != rpc.KeyringList {
		return nil, nil
	}
	pools := make([]keyringPool, len(out.Pools))
	for i, p := range out.Pools {
		pools[i] = keyringPool{
			WAN: p.WAN, Datacenter: p.Datacenter, Messages: p.Messages, NumNodes: p.NumNodes,
			Keys: counts(p.Keys), PrimaryKeys: counts(p.PrimaryKeys),
		}
	}
	return pools, nil
}

// callKeyring performs a keyring operation in one datacenter. A server of 0.8.0 gives the keys to keyring:read, so this agent then hides
// them itself. Delete this when 0.8.0 is no longer supported.
func (s operatorAPI) callKeyring(r *http.Request, in *rpc.KeyringRequest) (*rpc.KeyringReply, error) {
	out, err := rpc.Call(r.Context(), s.deps.Caller, rpc.PoolKeyring, in)
	if err != nil || out.Screened || in.Op != rpc.KeyringList {
		return out, err
	}
	who, err := s.Principal(r)
	remote := in.Datacenter != "" && in.Datacenter != s.config().Datacenter
	if err == nil && remote && s.deps.Guard != nil {
		who, err = s.deps.Guard.PrincipalIn(r.Context(), in.Datacenter, in.Token)
	}
	if err != nil {
		return nil, err
	}
	if !who.Authorizer.Allowed(acl.Keyring, "", acl.Write) {
		out.HideKeys()
	}
	return out, nil
}

type keyringBody struct {
	Key                string
	Token, RelayFactor fields.Ignored
	LocalOnly          fields.Unused
}

func keyringRequest(r *http.Request) (*rpc.KeyringRequest, error) {
	in := &rpc.KeyringRequest{Target: edge.Target(r), Op: keyringOps[r.Method]}
	q := r.URL.Query()
	if v := q.Get("relay-factor"); v != "" {
		n, err := strconv.ParseUint(v, 10, 8)
		if err != nil || n > maxRelay {
			return nil, edge.BadRequest(fmt.Sprintf("Error parsing relay factor: %q is not in the range 0 to %d", v, maxRelay))
		}
		in.RelayFactor = uint8(n)
	}
	local, err := edge.Bool(r, "local-only")
	if err != nil {
		return nil, err
	}
	in.LocalOnly = local
	if in.Op == rpc.KeyringList {
		return in, nil
	}
	if local {
		return nil, edge.BadRequest("local-only can only be used for list requests")
	}
	var body keyringBody
	if err := edge.Decode(r, &body); err != nil {
		return nil, err
	}
	if body.Key == "" {
		return nil, edge.BadRequest("Missing Key: the gossip key, in base64, as consul keygen prints it")
	}
	in.Key = body.Key
	return in, nil
}

// keyringErrors returns an error listing each failed pool and its members' messages, or nil if
// no pool failed.
func keyringErrors(pools []rpc.KeyringPool) error {
	var lines []string
	for _, p := range pools {
		if p.Error == "" {
			continue
		}
		name := p.Datacenter + " (LAN)"
		if p.WAN {
			name = "WAN"
		}
		lines = append(lines, name+" error: "+p.Error)
		for _, node := range slices.Sorted(maps.Keys(p.Messages)) {
			lines = append(lines, node+": "+p.Messages[node])
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return fault.List(fault.Unavailable, len(lines), lines)
}

// counts returns m, or an empty map if m is nil, so that it encodes as {} and not null.
func counts(m map[string]int) map[string]int {
	if m == nil {
		return map[string]int{}
	}
	return m
}
