//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"net/netip"
)

// The catalog has 30,000 instances and 12,000 checks: one check for each node, and one for each service.
const (
	services     = 10000
	perService   = 3
	nodes        = 2000
	failingNodes = 1000 // the nodes below this number fail in the load "failures"
	knownNames   = 2000 // the services below this number are the known names; a client agent follows at most 4,096
	keys         = 20000

	largeService   = "hundred" // has 100 instances
	queriedService = 1         // the service of the prepared query
	smallKey       = "small"
	perTransaction = 64
)

// nodeOf returns the node of an instance. The last instance of each service is on a node that never fails.
func nodeOf(service, instance int) int {
	first := service % failingNodes
	return [perService]int{first, (first + 1 + service/failingNodes) % failingNodes, failingNodes + first}[instance]
}

func nodeName(node int) string       { return fmt.Sprint("n", node) }
func serviceName(service int) string { return fmt.Sprint("s", service) }

func nodeAddress(node int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 9, byte(node / 250), byte(1 + node%250)})
}

// An operation is one element of a request to /v1/txn.
type operation = json.RawMessage

func setNode(node int) operation {
	return fmt.Appendf(nil, `{"Node": {"Verb": "set", "Node": {"Node": %q, "Address": %q}}}`, nodeName(node), nodeAddress(node))
}

func setInstance(node int, service string, port int) operation {
	return fmt.Appendf(nil, `{"Service": {"Verb": "set", "Node": %q, "Service": {"Service": %q, "ID": %[2]q, "Port": %d}}}`,
		nodeName(node), service, port)
}

// setCheck sets the check of an instance, or that of the node if service is empty.
func setCheck(node int, service, status, output string) operation {
	return fmt.Appendf(nil, `{"Check": {"Verb": "set", "Check":
		{"Node": %q, "CheckID": "check:%s", "Name": "alive", "ServiceID": %[2]q, "Status": %q, "Output": %q}}}`,
		nodeName(node), service, status, output)
}

func setKey(key string) operation {
	return fmt.Appendf(nil, `{"KV": {"Verb": "set", "Key": %q, "Value": "YSB2YWx1ZSBvZiBvcmRpbmFyeSBsZW5ndGgsIHN1Y2ggYXMgYSBVUkw="}}`, key)
}

// catalogOperations returns the operations that write the catalog and the keys, in an order that is valid.
func catalogOperations() []operation {
	var ops []operation
	for n := range nodes {
		ops = append(ops, setNode(n), setCheck(n, "", "passing", ""))
	}
	for s := range services {
		for i := range perService {
			ops = append(ops, setInstance(nodeOf(s, i), serviceName(s), 8080))
		}
		ops = append(ops, setCheck(nodeOf(s, 0), serviceName(s), "passing", ""))
	}
	for n := range 100 {
		ops = append(ops, setInstance(failingNodes+n, largeService, 80))
	}
	for k := range keys {
		ops = append(ops, setKey(fmt.Sprintf("tree/%d/%d", k/100, k)))
	}
	return append(ops, setKey(smallKey))
}
