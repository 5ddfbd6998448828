package acl

import (
	"encoding/hex"
	"fmt"
	"regexp"
)

// ServiceIdentity grants the permissions that an instance of a service needs.
type ServiceIdentity struct {
	ServiceName string
	Datacenters []string `json:",omitempty"`
}

// NodeIdentity grants the permissions that the agent of a node needs.
type NodeIdentity struct {
	NodeName   string
	Datacenter string
}

// Identity names must match these patterns, because they are interpolated into rules.
var (
	serviceIdentityName = regexp.MustCompile(`^[a-z0-9]([a-z0-9\-_]*[a-z0-9])?$`)
	nodeIdentityName    = regexp.MustCompile(`^[a-z0-9]([a-z0-9\-_]*[a-z0-9])?$`)
)

// maxIdentityName is the maximum length of a service or node identity's name.
const maxIdentityName = 256

func (s *ServiceIdentity) Validate() error {
	switch {
	case s.ServiceName == "":
		return fmt.Errorf("Service identity is missing the service name field on this token")
	case len(s.ServiceName) > maxIdentityName || !serviceIdentityName.MatchString(s.ServiceName):
		return fmt.Errorf(
			"Service identity %q has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed", s.ServiceName)
	}
	return nil
}

func (n *NodeIdentity) Validate() error {
	switch {
	case n.NodeName == "":
		return fmt.Errorf("Node identity is missing the node name field on this token")
	case n.Datacenter == "":
		return fmt.Errorf("Node identity is missing the datacenter field on this token")
	case len(n.NodeName) > maxIdentityName || !nodeIdentityName.MatchString(n.NodeName):
		return fmt.Errorf("Node identity has an invalid name. Only lowercase alphanumeric characters, '-' and '_' are allowed")
	}
	return nil
}

// Policy returns the synthetic policy of the identity.
func (s *ServiceIdentity) Policy() *Policy {
	return synthetic(fmt.Sprintf("synthetic policy generated from the service identity %q", s.ServiceName), s.Datacenters,
		ruleBlock("service", s.ServiceName, Write)+ruleBlock("service", s.ServiceName+"-sidecar-proxy", Write)+
			ruleBlock("service_prefix", "", Read)+ruleBlock("node_prefix", "", Read))
}

// Policy returns the synthetic policy of the identity.
func (n *NodeIdentity) Policy() *Policy {
	return synthetic(fmt.Sprintf("synthetic policy generated from the node identity %q", n.NodeName), []string{n.Datacenter},
		ruleBlock("node", n.NodeName, Write)+ruleBlock("service_prefix", "", Read))
}

func ruleBlock(kind, name string, a Access) string {
	return fmt.Sprintf("\n%s %q {\n\tpolicy = %q\n}", kind, name, a)
}

// syntheticSuffix is appended to the name of every synthetic policy, as in Consul.
const syntheticSuffix = "6c62272e07bb014262b821756295c58d"

// synthetic builds the policy for an identity or template. Its ID is derived from the rules.
func synthetic(description string, datacenters []string, rules string) *Policy {
	name := hex.EncodeToString([]byte(rules)) + syntheticSuffix
	p := &Policy{ID: name, Name: "synthetic-policy-" + name, Description: description, Rules: rules, Datacenters: datacenters}
	p.Seal()
	return p
}
