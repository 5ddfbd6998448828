package acl

import (
	"fmt"
	"strings"
)

// Review says whether the tokens of an agent can do their work. It is the answer of
// /v1/internal/acl/agent, and has no secrets.
type Review struct {
	Node, Datacenter, PrimaryDatacenter string
	Server                              bool
	DefaultAllow                        bool
	Persistent                          bool // tokens that are set over HTTP survive a restart
	Duties                              []Duty
}

// Duty is something that an agent does with a token.
type Duty struct {
	What  string // such as `service "web"`
	Kind  string // key in acl.tokens of the token that is meant for it; "" if the definition brings one
	Needs []Permission

	Secret   string       `json:"-"` // of the token in use
	Accessor string       // of that token; "" if it is not valid
	Lacks    []Permission // under the default policy deny
	Refused  bool         // it also fails under the present default policy
}

// Problem describes why a duty with Lacks fails.
func (d *Duty) Problem() string {
	var lacks []string
	for _, p := range d.Lacks {
		lacks = append(lacks, p.String())
	}
	switch d.Accessor {
	case "":
		return fmt.Sprintf("the token for %s is not valid: it was deleted, has expired or was never created", d.What)
	case AnonymousID:
		return fmt.Sprintf("no token is set for %s, and the anonymous token lacks %s", d.What, strings.Join(lacks, " and "))
	}
	return fmt.Sprintf("the token for %s (accessor %s) lacks %s", d.What, d.Accessor, strings.Join(lacks, " and "))
}

// Remedy says how to give the duty a sufficient token at the agent of a node.
func (d *Duty) Remedy(node string) string {
	switch d.Kind {
	case "":
		return "register it again with a token that has the permission"
	case "default", "replication":
		return "create a token and run: consul acl set-agent-token " + d.Kind + " SECRET"
	}
	return "run: consul acl agent-token " + node
}
