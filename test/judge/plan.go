package judge

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"consul.internal/test/judge/model"
)

// Plan is all that a run does. It is data, so that it can be shrunk and kept as a test.
type Plan struct {
	About string `json:",omitempty"` // the fault that a kept plan has found
	Seed  uint64 // for the network and the workload
	// Schedule decides the order of goroutines and the agents' own random numbers in a replay. Run itself does not read it.
	Schedule uint64 `json:",omitempty"`
	// Hash is that of the run for which the plan was saved. It was made on Commit, with the deliberate fault Patch.
	Commit, Patch, Hash string `json:",omitempty"`
	// Breaks has the promises that an open plan is known to break. Run itself does not read it.
	Breaks []Promise `json:",omitempty"`
	// Rare marks an open plan that fails under too few schedules to be replayed on another commit than Commit.
	Rare bool `json:",omitempty"`
	// Judges has the promises for which the plan is kept. The run fails if it has never put one of them to the test.
	Judges []Promise `json:",omitempty"`

	Layout Layout
	Rounds []Round
}

// Layout describes the datacenters. The first one is the primary at the beginning.
type Layout struct {
	Servers    []int              // for each datacenter, one or three
	Linked     []model.Datacenter `json:",omitempty"` // those that only dial out, to the servers of Hub
	Hub        model.Datacenter   `json:",omitempty"`
	Far        []model.Datacenter `json:",omitempty"` // the one that is 700 ms away from the others, with 2 % loss
	Narrow     []model.Datacenter `json:",omitempty"` // or the one whose uplink has 512 kbit/s
	TLS        bool               `json:",omitempty"` // links need it
	Encrypted  bool               `json:",omitempty"` // gossip has a key
	Replicates bool               `json:",omitempty"` // the files enable the replication of tokens
	Zoneless   []model.Datacenter `json:",omitempty"` // those whose replication token lacks dns_zone
	Asked      bool               `json:",omitempty"` // the catalogs change, and every agent is asked for names
	Steered    bool               `json:",omitempty"` // so do traffic policies and drains
	Proxied    bool               `json:",omitempty"` // the names are also read on the steered port
	Listed     bool               `json:",omitempty"` // so are its lists, at some agents
	Waited     bool               `json:",omitempty"` // an operator drains a node, and waits for the arrival
	Surveyed   bool               `json:",omitempty"` // an operator asks who has looked up a service
	Cached     bool               `json:",omitempty"` // programs read with ?cached
	Recorded   bool               `json:",omitempty"` // an operator reads the record of health after each round
	SignOn     bool               `json:",omitempty"` // a person logs in at an OpenID provider
	Enrolled   bool               `json:",omitempty"` // "consul init" and "consul enroll" build it, and the linked sites are branches
	Compacted  bool               `json:",omitempty"` // each snapshot compacts the servers' logs
	Upgraded   bool               `json:",omitempty"` // servers may start without a lineage, as after an upgrade from 0.5.0
}

// Round is some steps that overlap. After it all faults are repaired, and the promises are checked.
type Round struct {
	Focus model.Datacenter // most steps act there, so that they meet
	Wide  bool             `json:",omitempty"` // policies and drains affect all services from now on
	Steps []Step
}

// Step is a fault, a command or an episode.
type Step struct {
	Kind  string
	Seed  uint32 // chooses the machines
	After int    `json:",omitempty"` // milliseconds since the former step
	Lasts int    `json:",omitempty"` // milliseconds until a fault is repaired
}

func milliseconds(n int) time.Duration { return time.Duration(n) * time.Millisecond }

func (l *Layout) datacenters() model.Datacenter { return model.Datacenter(len(l.Servers)) }

// large returns the datacenters with three servers.
func (l *Layout) large() (found []model.Datacenter) {
	for dc := range l.datacenters() {
		if l.Servers[dc] > 1 {
			found = append(found, dc)
		}
	}
	return found
}

// unlinked returns the datacenters that no firewall separates from each other.
func (l *Layout) unlinked() (found []model.Datacenter) {
	for dc := range l.datacenters() {
		if !slices.Contains(l.Linked, dc) {
			found = append(found, dc)
		}
	}
	return found
}

// Draw returns the plan of a seed. Each seed leaves out half of the kinds of steps, so that rare ones meet.
func Draw(seed uint64, rounds int) Plan {
	r := rand.New(rand.NewPCG(seed, 1))
	p := Plan{Seed: seed, Layout: drawLayout(r)}
	p.drawReaders()
	var overlapping, episodes []kind
	for len(overlapping) == 0 {
		overlapping, episodes = nil, nil
		for _, k := range kinds() {
			switch {
			case r.IntN(2) == 0 || !k.fits(&p.Layout):
			case k.class == episode:
				episodes = append(episodes, slices.Repeat([]kind{k}, k.weight)...)
			default:
				overlapping = append(overlapping, slices.Repeat([]kind{k}, k.weight)...)
			}
		}
	}
	for i := range rounds {
		round := Round{Focus: drawFocus(r, &p.Layout), Wide: p.Layout.Steered && i >= rounds*4/5}
		if life := weighted(lifeKinds(), &p.Layout); len(life) > 0 && r.IntN(lifeShare(&p.Layout)) == 0 {
			round.Steps = []Step{{Kind: pick(r, life).name, Seed: r.Uint32()}}
		} else if len(episodes) > 0 && r.IntN(3) == 0 {
			round.Steps = []Step{{Kind: pick(r, episodes).name, Seed: r.Uint32()}}
		} else {
			for range drawLength(r) {
				round.Steps = append(round.Steps, drawStep(r, pick(r, overlapping)))
			}
		}
		if p.Layout.Enrolled {
			round.Steps = withEnrolment(r, &p.Layout, round.Steps)
		}
		p.Rounds = append(p.Rounds, round)
	}
	p.provokeAlarms()
	p.drawUplink()
	return p
}

// drawReaders gives readers of the steered port to half of the plans with askers, and lists to half of those. All plans with
// askers get waits, surveys, cached reads and reads of the record, and half of all plans get logins.
// It has its own generator, so that the steps of a seed do not depend on it.
func (p *Plan) drawReaders() {
	r := rand.New(rand.NewPCG(p.Seed, 3))
	p.Layout.Proxied = p.Layout.Asked && r.IntN(2) == 0
	p.Layout.Listed = p.Layout.Proxied && r.IntN(2) == 0
	p.Layout.Waited, p.Layout.Surveyed, p.Layout.Cached = p.Layout.Asked, p.Layout.Asked, p.Layout.Asked
	p.Layout.Recorded = p.Layout.Asked
	p.Layout.SignOn = r.IntN(2) == 0
}

// provokeAlarms inserts steps of stillnessKinds before the last step of each round, which may be an episode. It has its own generator,
// as drawReaders has.
func (p *Plan) provokeAlarms() {
	r := rand.New(rand.NewPCG(p.Seed, 4))
	for i := range p.Rounds {
		steps := p.Rounds[i].Steps
		last, _ := kindNamed(steps[len(steps)-1].Kind)
		for range r.IntN(3 + len(steps)/4) {
			if s := drawStep(r, pick(r, weighted(stillnessKinds(), &p.Layout))); last.class != episode || fitsEpisode(s) {
				steps = slices.Insert(steps, r.IntN(len(steps)), s)
			}
		}
		p.Rounds[i].Steps = steps
	}
}

func drawFocus(r *rand.Rand, l *Layout) model.Datacenter {
	focus := model.Datacenter(r.IntN(len(l.Servers)))
	if large := l.large(); len(large) > 0 && r.IntN(2) == 0 {
		return pick(r, large)
	}
	return focus
}

// lifeShare returns how many rounds there are for each with an episode of lifeKinds.
func lifeShare(l *Layout) int {
	if l.Enrolled {
		return 3
	}
	return 10
}

// withEnrolment inserts commands of enrolment before the last step, which may be an episode.
func withEnrolment(r *rand.Rand, l *Layout, steps []Step) []Step {
	commands := weighted(enrolmentKinds(), l)
	if needsPresentRoot(steps[0]) {
		commands = slices.DeleteFunc(commands, func(k kind) bool { return k.name == rootReplaced })
	}
	for range 2 + len(steps)/4 {
		steps = slices.Insert(steps, r.IntN(len(steps)), drawStep(r, pick(r, commands)))
	}
	return steps
}

// drawLength returns the number of steps of a round. A short round has begun all of them within a few seconds, so only a long
// one has faults that hit a command which has been waiting or retrying for some time.
func drawLength(r *rand.Rand) int {
	if r.IntN(3) == 0 {
		return 12 + r.IntN(13)
	}
	return 2 + r.IntN(7)
}

func drawStep(r *rand.Rand, k kind) Step {
	s := Step{Kind: k.name, Seed: r.Uint32(), After: r.IntN(pick(r, []int{50, 1000, 4000}))}
	if k.class == fault {
		s.Lasts = 100 + r.IntN(pick(r, []int{4000, 12000, 20000}))
	}
	return s
}

func drawLayout(r *rand.Rand) Layout {
	l := Layout{TLS: r.IntN(4) == 0, Replicates: r.IntN(3) > 0, Asked: r.IntN(2) == 0}
	l.Steered = l.Asked && r.IntN(2) == 0
	l.Servers = slices.Repeat([]int{1}, pick(r, []int{1, 2, 2, 3, 3, 3, 3, 4}))
	for range pick(r, []int{0, 1, 1, 1, 2}) {
		l.Servers[r.IntN(len(l.Servers))] = 3
	}
	l.Enrolled = r.IntN(4) > 0
	links, zoneless, hub := r.IntN(3) == 0, r.IntN(4) == 0, model.Datacenter(r.IntN(len(l.Servers)))
	l.Encrypted = r.IntN(3) == 0
	if l.Enrolled { // the primary datacenter invites the branches, and is their hub
		l.TLS, l.Replicates, l.Encrypted = true, true, false
		links, zoneless, hub = r.IntN(2) == 0, false, dc1
	}
	for dc := range l.datacenters() {
		if links && dc != hub && r.IntN(3) > 0 {
			l.Linked, l.Hub, l.TLS = append(l.Linked, dc), hub, true
		}
		if zoneless && dc != dc1 && r.IntN(2) == 0 {
			l.Zoneless = append(l.Zoneless, dc)
		}
	}
	l.Compacted = r.IntN(2) == 0
	l.Upgraded = l.Compacted && r.IntN(2) == 0
	return l
}

// ReadPlan reads a file that has the result of Plan.String.
func ReadPlan(path string) (p Plan, err error) {
	f, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer f.Close()
	d := json.NewDecoder(f)
	d.DisallowUnknownFields()
	if err = d.Decode(&p); errors.Is(err, io.EOF) {
		err = errors.New("the file is empty")
	} else if err == nil {
		err = p.check()
		if _, rest := d.Token(); !errors.Is(rest, io.EOF) {
			err = errors.New("there is text after the plan: check its braces")
		}
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// Steps returns the number of steps in all rounds.
func (p Plan) Steps() (n int) {
	for _, r := range p.Rounds {
		n += len(r.Steps)
	}
	return n
}

// String returns the plan as JSON, with a line for each step.
func (p Plan) String() string {
	text, _ := json.Marshal(p) // a Plan has only strings, numbers and booleans
	lines := strings.NewReplacer(`","Seed":`+fmt.Sprint(p.Seed)+",", "\",\n"+`"Seed":`+fmt.Sprint(p.Seed)+",", `"Layout"`, "\n"+`"Layout"`,
		`"Rounds"`, "\n"+`"Rounds"`, `{"Focus"`, "\n  "+`{"Focus"`, `{"Kind"`, "\n    "+`{"Kind"`)
	return lines.Replace(string(text)) + "\n"
}
