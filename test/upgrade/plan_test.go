package upgrade_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// upgradeAction is what a step of an upgrade does.
type upgradeAction string

const (
	upgradeServer    upgradeAction = "upgrade"
	downgradeServer  upgradeAction = "go back"
	killLeader       upgradeAction = "kill the leader"
	lagBehind        upgradeAction = "catch up by a snapshot"
	upgradeSecondary upgradeAction = "upgrade dc2"
)

// upgradeStep is one restart, and the writes that follow it.
type upgradeStep struct {
	action upgradeAction
	leader int  // the server that leads when the step begins
	server int  // the server of dc1 that is restarted
	kill   bool // SIGKILL instead of a clean stop
	tries  []upgradeTry
}

// upgradeTry is a write of one feature.
type upgradeTry struct {
	feature upgradeFeature
	agent   int // index into upgradeAgents
}

// upgradeAgents names the agents in the order of upgradeCluster.agents.
func upgradeAgents() []string { return []string{"s0", "s1", "s2", "old", "new", "far"} }

func (s upgradeStep) String() string {
	text := fmt.Sprintf("s%d leads; %s", s.leader, s.action)
	if s.action != upgradeSecondary {
		text += fmt.Sprintf(": s%d", s.server)
	}
	if s.kill {
		text += " (SIGKILL)"
	}
	var tries []string
	for _, try := range s.tries {
		tries = append(tries, try.feature.name+" at "+upgradeAgents()[try.agent])
	}
	return text + "; try " + strings.Join(tries, ", ")
}

// upgradePlan leads from the former release to this version on all servers.
type upgradePlan []upgradeStep

func (p upgradePlan) String() string {
	var b strings.Builder
	for i, s := range p {
		fmt.Fprintf(&b, "%2d. %v\n", i+1, s)
	}
	return b.String()
}

// upgradePlanner draws the steps of a plan.
type upgradePlanner struct {
	rand  *rand.Rand
	newer [3]bool // which servers run this version after the steps so far
	plan  upgradePlan
}

// drawUpgrade returns the plan of a seed. Only servers of a mixed datacenter go back, because the former release cannot
// read the log afterwards. An odd seed upgrades dc2 last, and an even seed before the last server of dc1.
func drawUpgrade(seed uint64) upgradePlan {
	p := &upgradePlanner{rand: rand.New(rand.NewPCG(seed, 0))}
	p.add(upgradeServer, p.rand.IntN(3), p.pick(false))
	actions := []upgradeAction{killLeader, lagBehind, downgradeServer}
	for range 1 + p.rand.IntN(3) {
		actions = append(actions, []upgradeAction{upgradeServer, upgradeServer, downgradeServer}[p.rand.IntN(3)])
	}
	p.rand.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	for _, action := range actions {
		p.addMixed(action)
	}
	for len(p.servers(false)) > 0 {
		p.add(upgradeServer, p.rand.IntN(3), p.pick(false))
	}
	at := len(p.plan)
	if seed%2 == 0 {
		at = p.rand.IntN(at)
	}
	return slices.Insert(p.plan, at, upgradeStep{action: upgradeSecondary, leader: p.rand.IntN(3), kill: true, tries: p.tries()})
}

// addMixed adds an action to a datacenter with both releases, and leaves it with both.
func (p *upgradePlanner) addMixed(action upgradeAction) {
	switch leader := p.rand.IntN(3); action {
	case killLeader:
		p.add(action, leader, leader)
	case lagBehind: // each release installs a snapshot of the other
		p.add(action, p.pick(true), p.pick(false))
		p.add(action, p.pick(false), p.pick(true))
	case downgradeServer:
		p.add(action, leader, p.pick(true))
		if len(p.servers(true)) == 0 {
			p.addMixed(upgradeServer)
		}
	case upgradeServer:
		if len(p.servers(false)) > 1 {
			p.add(action, leader, p.pick(false))
		}
	}
}

func (p *upgradePlanner) add(action upgradeAction, leader, server int) {
	kill := action == killLeader || action == lagBehind || p.rand.IntN(2) == 0
	p.plan = append(p.plan, upgradeStep{action: action, leader: leader, server: server, kill: kill, tries: p.tries()})
	if action == upgradeServer || action == downgradeServer {
		p.newer[server] = action == upgradeServer
	}
}

// tries draws half of the features, each with an agent.
func (p *upgradePlanner) tries() (tries []upgradeTry) {
	features := upgradeFeatures()
	for _, i := range p.rand.Perm(len(features))[:len(features)/2] {
		tries = append(tries, upgradeTry{features[i], p.rand.IntN(len(upgradeAgents()))})
	}
	return tries
}

// servers returns the servers that run this version, or those that do not.
func (p *upgradePlanner) servers(newer bool) []int {
	return slices.DeleteFunc([]int{0, 1, 2}, func(i int) bool { return p.newer[i] != newer })
}

func (p *upgradePlanner) pick(newer bool) int {
	servers := p.servers(newer)
	return servers[p.rand.IntN(len(servers))]
}

// TestUpgradePlans checks that a seed has one plan, and that each plan has all actions and upgrades all servers.
func TestUpgradePlans(t *testing.T) {
	for seed := range uint64(200) {
		plan := drawUpgrade(seed)
		if again := drawUpgrade(seed); plan.String() != again.String() {
			t.Fatalf("seed %d has two plans:\n%v\n%v", seed, plan, again)
		}
		var newer [3]bool
		done := map[upgradeAction]bool{}
		for i, s := range plan {
			if newer == [3]bool{true, true, true} && s.action != upgradeSecondary {
				t.Fatalf("seed %d: step %d follows the upgrade of dc1:\n%v", seed, i+1, plan)
			}
			done[s.action] = true
			if s.action == upgradeServer || s.action == downgradeServer {
				newer[s.server] = !newer[s.server]
			}
		}
		if newer != [3]bool{true, true, true} || len(done) != 5 {
			t.Fatalf("seed %d upgrades %v with the actions %v:\n%v", seed, newer, done, plan)
		}
	}
}
