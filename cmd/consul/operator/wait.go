package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/shell"
	"consul.internal/model/trust"
)

const (
	// waitInterval is the pause between two observations of the cluster.
	waitInterval = 200 * time.Millisecond
	// waitSteady is how long an observation must stay unchanged to be trusted. Autopilot polls the
	// servers every second with a half-second timeout, so its report may briefly predate a restart.
	waitSteady = 2 * time.Second
	// observeTimeout is the timeout for one observation. It must exceed the 7 s for which an agent waits for a leader.
	observeTimeout = 10 * time.Second
)

func waitHealthyCommand(a *command.App) *command.Command {
	c := a.New("consul operator wait-healthy [options]", "Waits until the cluster is healthy",
		`Waits until the agent responds, a leader is elected and every server is a healthy
voter, and until this has held for two seconds. Prints what it is still waiting for.
Exit code 0: the next agent may be restarted; 1: it may not.

    $ systemctl restart consul && consul operator wait-healthy

With ACLs the token needs operator:read and node:read; for -services also agent:read
and service:read.`).WithClient(false)
	timeout := c.Flags.Duration("timeout", 2*time.Minute, "How long to wait for the cluster to become healthy; 0 waits forever.")
	servers := c.Flags.Uint("servers", 0, "Minimum number of voters. Default: the servers' bootstrap_expect.")
	services := c.Flags.Bool("services", false, "Also wait until all of this agent's services are in the catalog with no critical checks. "+
		"Services in maintenance may be critical.")
	return c.DoWithClient(func(client *api.Client) error {
		if *timeout < 0 {
			return command.Failure("-timeout is %s: it must not be negative", *timeout)
		}
		o := observer{client: client, voters: int(*servers), services: *services}
		return waitHealthy(c.App, *timeout, o.observe)
	})
}

// observation is the health of the cluster at one moment.
type observation struct {
	missing []string // unmet conditions; empty if the cluster is healthy
	summary string   // includes the leader's name, so that a leader change restarts the wait
	denied  bool     // the token was refused
}

// waitHealthy polls until the cluster has been healthy for waitSteady. If the cluster is healthy when the timeout expires, polling
// continues for the rest of the waitSteady period.
func waitHealthy(a *command.App, timeout time.Duration, observe func(context.Context) observation) error {
	deadline := time.Now().Add(timeout)
	var last observation
	var since time.Time // when the observation last changed
	for {
		began, limit := time.Now(), observeTimeout
		if timeout > 0 {
			limit = min(limit, max(time.Until(deadline), waitSteady))
		}
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		now := observe(ctx)
		cancel()
		missing := strings.Join(now.missing, "; ")
		if now.summary != last.summary || !slices.Equal(now.missing, last.missing) {
			last, since = now, time.Now()
			if missing != "" {
				a.Fail("Waiting: %s", missing)
			}
		}
		steady := began.Sub(since) >= waitSteady
		switch {
		case steady && missing == "":
			a.Say("Cluster is healthy: %s", now.summary)
			return nil
		case steady && now.denied: // fail only if the denial persists: a new leader may still be creating the token
			return command.Failure("Error: the token was refused, so the cluster's health cannot be read. " +
				"Give an ACL token with the permissions that -h lists, by -token-file or CONSUL_HTTP_TOKEN")
		case timeout > 0 && time.Now().After(deadline) && (missing != "" || since.After(deadline.Add(waitSteady))):
			return command.Failure("Cluster is not healthy after %s: %s\nRestart no other server. "+
				"\"consul doctor\" and docs/guides/recovery.md help to find the cause.",
				timeout, cmp.Or(missing, "the leader keeps changing"))
		}
		time.Sleep(waitInterval)
	}
}

// observer asks one agent for the health of its cluster.
type observer struct {
	client   *api.Client
	voters   int // required voters; 0 means as many as the servers expect
	services bool
}

func (o observer) observe(ctx context.Context) observation {
	q := new(api.QueryOptions).WithContext(ctx)
	// Check for a leader first. That needs no token, and servers without data reject every token.
	switch leader, err := o.client.Status().LeaderWithQueryOptions(q); {
	case err != nil:
		return failedObservation("the agent reaches no leader", err)
	case leader == "":
		return observation{missing: []string{"there is no leader"}}
	}
	state, err := o.client.Operator().AutopilotState(q)
	if err != nil {
		return failedObservation("could not read the health of the servers", err)
	}
	var members []*api.AgentMember
	if _, err := o.client.Raw().Query("/v1/agent/members", &members, q); err != nil { // Agent.Members takes no context
		return failedObservation("could not read the members", err)
	}
	if len(members) == 0 { // every agent lists at least itself, so ACLs have hidden the members
		return observation{missing: []string{"the token may read no member: it lacks node:read"}, denied: true}
	}
	missing := o.missingServers(q, state, members)
	if o.services {
		more, err := o.missingServices(q)
		if err != nil {
			return failedObservation("could not read the agent's services", err)
		}
		missing = append(missing, more...)
	}
	return observation{missing: missing, summary: fmt.Sprintf("leader %s, voters %d, failure tolerance %d",
		state.Servers[state.Leader].Name, len(state.Voters), state.FailureTolerance)}
}

func failedObservation(what string, err error) observation {
	var status api.StatusError
	if errors.As(err, &status) && status.Code == http.StatusForbidden {
		return observation{missing: []string{status.Body}, denied: true}
	}
	if e, ok := errors.AsType[*url.Error](err); ok && !e.Timeout() {
		what, err = "the agent does not answer", e.Err
	}
	return observation{missing: []string{what + ": " + err.Error()}}
}

// missingServers lists server problems found by comparing autopilot's state with the gossip pool.
// Autopilot alone reports a healthy cluster even if a server has left or is not yet a voter.
func (o observer) missingServers(q *api.QueryOptions, state *api.AutopilotState, members []*api.AgentMember) []string {
	if len(state.Servers) == 0 {
		return []string{"the new leader has not checked the servers yet"}
	}
	var missing []string
	expect, datacenter, replicas := 0, "", map[string]bool{}
	for _, m := range members {
		if !m.IsConsulServer() || memberStatus(m) != "alive" {
			continue
		}
		n, _ := strconv.Atoi(m.Tags["expect"]) // 0 without bootstrap_expect
		expect, datacenter = max(expect, n), m.Tags["dc"]
		replicas[m.Tags["id"]] = m.Tags[api.MemberTagKeyReadReplica] == api.MemberTagValueReadReplica
		if _, ok := state.Servers[m.Tags["id"]]; !ok {
			missing = append(missing, fmt.Sprintf("server %s is not in the leader's raft cluster", m.Name))
		}
	}
	for id, s := range state.Servers {
		switch name := cmp.Or(s.Name, id); {
		case s.Name == "": // autopilot lists such a server as left, also just after its start
			missing = append(missing, fmt.Sprintf("the leader has not seen server %s in the gossip pool yet", id))
		case s.NodeStatus != "alive":
			missing = append(missing, fmt.Sprintf("server %s has the status %s", name, s.NodeStatus))
		case !s.Healthy:
			missing = append(missing, fmt.Sprintf("server %s does not answer the leader or has not caught up", name))
		case !slices.Contains(state.Voters, id) && !replicas[id]:
			missing = append(missing, fmt.Sprintf("server %s has no vote yet", name))
		}
	}
	slices.Sort(missing)
	want := cmp.Or(o.voters, expect)
	if len(state.Voters) >= want {
		return missing
	}
	// An enrolled server announces how many servers were enrolled when it started. That number is too high after a revocation.
	if o.voters == 0 {
		if absent, ok := o.absentServers(q, state, datacenter); ok {
			for _, name := range absent {
				missing = append(missing, fmt.Sprintf(`server %s is enrolled, but not in the cluster (if it is gone for good, run "consul revoke %s")`,
					name, shell.Args(name)))
			}
			return missing
		}
	}
	return append(missing, fmt.Sprintf("%d of %d expected servers vote", len(state.Voters), want))
}

// absentServers returns the names of the datacenter's enrolled servers that raft lacks. ok is false if the enrolled servers cannot
// be read, or if raft has a server that is not enrolled.
func (o observer) absentServers(q *api.QueryOptions, state *api.AutopilotState, datacenter string) (absent []string, ok bool) {
	var machines []struct{ Value trust.Machine }
	if _, err := o.client.Raw().Query("/v1/"+trust.KindMachines, &machines, q); err != nil {
		return nil, false
	}
	enrolled := map[string]bool{}
	for _, m := range machines {
		if m.Value.Server && strings.EqualFold(m.Value.Site.Datacenter, datacenter) {
			enrolled[m.Value.Name] = true
		}
	}
	for _, s := range state.Servers {
		if !enrolled[s.Name] {
			return nil, false
		}
		delete(enrolled, s.Name)
	}
	return slices.Sorted(maps.Keys(enrolled)), true
}

// missingServices lists the problems that keep the agent's services out of DNS answers.
func (o observer) missingServices(q *api.QueryOptions) ([]string, error) {
	var self struct{ Config struct{ NodeName string } }
	if _, err := o.client.Raw().Query("/v1/agent/self", &self, q); err != nil {
		return nil, err
	}
	local, err := o.client.Agent().ServicesWithFilterOpts("", q)
	if err != nil {
		return nil, err
	}
	node, _, err := o.client.Catalog().Node(self.Config.NodeName, q)
	if err != nil {
		return nil, err
	}
	checks, _, err := o.client.Health().Node(self.Config.NodeName, q)
	if err != nil {
		return nil, err
	}
	var missing []string
	for _, id := range slices.Sorted(maps.Keys(local)) {
		if node == nil || node.Services[id] == nil {
			missing = append(missing, fmt.Sprintf("service %s is not in the catalog", id))
		}
	}
	maintained := func(id string) bool {
		return slices.ContainsFunc(checks, func(c *api.HealthCheck) bool { return c.CheckID == api.ServiceMaintPrefix+id })
	}
	for _, check := range checks {
		id := check.ServiceID
		if s := local[id]; maintained(id) || (s != nil && s.Proxy != nil && maintained(s.Proxy.DestinationServiceID)) {
			continue // an operator has put the service into maintenance, which also covers its sidecar
		}
		if check.Status == api.HealthCritical {
			missing = append(missing, fmt.Sprintf("check %s is critical", check.CheckID))
		}
	}
	return missing, nil
}
