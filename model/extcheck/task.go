// Package extcheck contains the rules for external checks: health checks of nodes that run no agent.
//
// Such a check is stored in the catalog with its definition. The leader assigns each run to a checker, which is an agent with
// external checks enabled.
package extcheck

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

// NodePrefix followed by a service ID is the name of the node on which "consul services register -external" registers the service.
const NodePrefix = "external-"

// The metadata and the check ID that consul-esm uses.
const (
	MetaNode  = "external-node"  // "true" lets checkers run the node's checks
	MetaProbe = "external-probe" // "true" also lets checkers ping the node
	ProbeID   = "externalNodeHealth"
)

// ProbeType is the Type that checkers give to a node's ping check (ProbeID).
const ProbeType = "ping"

const (
	defaultInterval = 30 * time.Second
	minInterval     = time.Second
	defaultTimeout  = 10 * time.Second
	// maxTimeout bounds how long one run occupies a checker.
	maxTimeout    = time.Minute
	probeInterval = 10 * time.Second
	probeTimeout  = 3 * time.Second
	// maxSize limits the target and the headers of a check, because each run sends them to a checker.
	maxSize = 8 << 10
)

// Key identifies a check in the catalog.
type Key struct{ Node, CheckID string }

func (k Key) String() string { return fmt.Sprintf("check %q of node %q", k.CheckID, k.Node) }

// Task is what a checker does for a check. The checker pings the host in Ping if that is set, and otherwise runs Definition.
type Task struct {
	Ping       string `cbor:",omitempty"`
	Definition catalog.CheckDefinition
}

// Result is the outcome of one run at one checker.
type Result struct {
	Status catalog.Status // empty if the checker may not run the task; Output then says why
	Output string
}

// IsNode reports whether n is an external node whose checks the checkers may run. Nodes of a followed Consul cluster are excluded,
// because that cluster checks them.
func IsNode(n *catalog.Node) bool {
	return n.Meta[MetaNode] == "true" && n.Meta[catalog.MetaFollowed] == ""
}

// ProbeOf returns the task that pings n. It reports false unless n is an external node with MetaProbe set.
func ProbeOf(n *catalog.Node) (Task, bool) {
	every := catalog.CheckDefinition{Interval: catalog.Duration(probeInterval), Timeout: catalog.Duration(probeTimeout)}
	return Task{Ping: n.Address, Definition: every}, IsNode(n) && n.Meta[MetaProbe] == "true"
}

// NewProbe returns a node's ping check in its initial state, before the first result.
func NewProbe(node string) *catalog.Check {
	return &catalog.Check{Node: node, CheckID: ProbeID, Name: "External Node Status", Type: ProbeType, Status: catalog.Critical}
}

// TaskOf returns the task of a check of an external node. It reports false if the check has no definition.
func TaskOf(c *catalog.Check) (Task, bool) {
	return Task{Definition: c.Definition}, c.Definition.Type() != "" && c.Session() == ""
}

// Interval returns the time from the start of one run to the start of the next.
func (t *Task) Interval() time.Duration {
	return max(cmp.Or(time.Duration(t.Definition.Interval), defaultInterval), minInterval)
}

// Timeout returns how long one checker may take.
func (t *Task) Timeout() time.Duration {
	return min(cmp.Or(max(time.Duration(t.Definition.Timeout), 0), defaultTimeout), maxTimeout)
}

// Check returns the definition in the form that package checks runs.
func (t *Task) Check() *definition.Check {
	d := &t.Definition
	return &definition.Check{
		HTTP: d.HTTP, Method: d.Method, Header: d.Header, Body: d.Body, DisableRedirects: d.DisableRedirects,
		TCP: d.TCP, TCPUseTLS: d.TCPUseTLS, UDP: d.UDP, GRPC: d.GRPC, GRPCUseTLS: d.GRPCUseTLS,
		H2PING: d.H2PING, H2PINGUseTLS: &d.H2PingUseTLS, TLSServerName: d.TLSServerName, TLSSkipVerify: d.TLSSkipVerify,
		OSService: d.OSService, AliasNode: d.AliasNode, AliasService: d.AliasService,
		Interval: t.Interval(), Timeout: t.Timeout(),
	}
}

// TaskFor converts a check from a file. It returns an error if checkers cannot run the check as it is written.
func TaskFor(c *definition.Check) (Task, error) {
	if c.SuccessBeforePassing+c.FailuresBeforeWarning+c.FailuresBeforeCritical > 0 {
		return Task{}, errors.New("an external check has no thresholds, because a second checker confirms each failure: " +
			"remove success_before_passing, failures_before_warning and failures_before_critical")
	}
	if c.Timeout > maxTimeout {
		return Task{}, fmt.Errorf("the timeout of an external check is at most %v: shorten it", maxTimeout)
	}
	t := Task{Definition: catalog.CheckDefinition{
		HTTP: c.HTTP, Method: c.Method, Header: c.Header, Body: c.Body, DisableRedirects: c.DisableRedirects,
		TCP: c.TCP, TCPUseTLS: c.TCPUseTLS, UDP: c.UDP, GRPC: c.GRPC, GRPCUseTLS: c.GRPCUseTLS,
		H2PING: c.H2PING, H2PingUseTLS: c.H2PING != "" && c.H2TLS(), TLSServerName: c.TLSServerName, TLSSkipVerify: c.TLSSkipVerify,
		Interval: catalog.Duration(c.Interval), Timeout: catalog.Duration(c.Timeout),
		DeregisterCriticalServiceAfter: catalog.Duration(c.DeregisterCriticalServiceAfter),
	}}
	return t, t.Validate()
}

// Validate returns an error if checkers must not or cannot run the task. Whoever writes a check can make checkers send its request,
// so only requests without side effects are allowed.
func (t *Task) Validate() error {
	d := &t.Definition
	target := t.Ping + d.HTTP + d.TCP + d.UDP + d.GRPC + d.H2PING
	size := len(target) + len(d.TLSServerName)
	for name, values := range d.Header {
		if slices.Contains([]string{"x-http-method-override", "x-http-method", "x-method-override"}, strings.ToLower(name)) {
			return fmt.Errorf("checkers send only GET and HEAD: remove the header %s", name)
		}
		size += len(name)*max(len(values), 1) + len(strings.Join(values, " "))
	}
	switch {
	case target == "" || d.OSService+d.AliasNode+d.AliasService != "":
		return errors.New("checkers run only http, tcp, udp, grpc and h2ping checks: use one of these")
	case size > maxSize:
		return fmt.Errorf("the target and the headers have %d bytes, and the limit is %d: shorten them", size, maxSize)
	case d.Method != "" && d.Method != http.MethodGet && d.Method != http.MethodHead:
		return fmt.Errorf("checkers send only GET and HEAD, not %.20q: change the method", d.Method)
	case d.Body != "":
		return errors.New("checkers send no request body: remove it")
	case t.Ping != "":
		return nil
	}
	return t.Check().Validate()
}
