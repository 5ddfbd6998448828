package acl

// Root returns the permissions that commands run by root have on the local agent. These permissions need no server.
func Root(node string) (*Principal, error) {
	rules, err := Parse(ruleBlock("agent", node, Write) + ruleBlock("node", node, Write) + ruleBlock("node_prefix", "", Read) +
		ruleBlock("service_prefix", "", Read) + ruleBlock("query_prefix", "", Read) + ruleBlock("dns_zone", "", Read) +
		"\noperator = \"read\"\nmesh = \"deny\"")
	if err != nil {
		return nil, err
	}
	return &Principal{Authorizer: NewAuthorizer(rules, Options{}), Accessor: "root:" + node}, nil
}
