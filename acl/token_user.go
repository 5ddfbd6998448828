package acl

// TokenUsers is the response body of /v1/internal/acl/users.
type TokenUsers struct {
	// Nodes lists the running agents that use each token, by accessor ID. An agent that the caller may not read is listed as "".
	Nodes      map[string][]string
	Incomplete bool `json:",omitempty"` // a server did not answer
}

// Add records that the agent of a node uses a token.
func (u *TokenUsers) Add(accessor string, nodes ...string) {
	if u.Nodes == nil {
		u.Nodes = map[string][]string{}
	}
	u.Nodes[accessor] = append(u.Nodes[accessor], nodes...)
}
