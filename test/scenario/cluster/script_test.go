package cluster_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/lab"
	"consul.internal/test/memnet"
)

var update = flag.Bool("update", false, "rewrite the traces in testdata")

// TestCluster runs the scripts in testdata and compares their output with the recorded
// one. A script has blocks of commands, each followed by a line "----", the output and
// an empty line. Lines that begin with # are comments.
//
// The output has only reproducible facts, never IDs, indexes or exact times, because
// elections and gossip use random numbers without a seed. (*script).run lists the
// commands.
func TestCluster(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("scripts: %v, %v", paths, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			t.Parallel()
			switch filepath.Base(path) {
			case "reap.txt", "rolling.txt", "five.txt", "partitions.txt":
				harness.Long(t, "many minutes of fake time")
				harness.Heavy(t)
			case "reap_sooner.txt", "gossip_blocked.txt", "replace.txt", "downtime_recovered.txt":
				harness.Heavy(t)
			case "new_addresses.txt":
				if harness.Race {
					t.Skip("raft 1.8.0 has a data race when a server changes its address; see TestNewAddresses in store")
				}
			}
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			lab.Bubble(t, func(t *testing.T) {
				switch got := (&script{c: lab.NewCluster(t)}).play(string(text)); {
				case got == string(text):
				case *update:
					harness.Must(t, os.WriteFile(path, []byte(got), 0o600))
				default: // the failure must precede the cluster's close, which prints the logs
					t.Errorf("the output of %s has changed (-update accepts it):\n%s", path, diff(string(text), got))
				}
			})
			t.Logf("%.1f s of real time", time.Since(began).Seconds())
		})
	}
}

// diff returns the lines that differ between two texts, each with the last equal line
// before it.
func diff(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	var out []string
	cmd := ""
	for i := 0; i < max(len(w), len(g)); i++ {
		a, b := "", ""
		if i < len(w) {
			a = w[i]
		}
		if i < len(g) {
			b = g[i]
		}
		if a == b {
			cmd = a
			continue
		}
		out = append(out, fmt.Sprintf("line %d, after %q:\n  want %s\n  got  %s", i+1, cmd, a, b))
		if len(w) != len(g) {
			break // all later lines are shifted
		}
	}
	return strings.Join(out, "\n")
}

type script struct {
	prober *prober
	writer *writer
	c      *lab.Cluster
	rounds int
	acked  []string // names of the acknowledged nodes
}

// play runs a script and returns it with the current output of its commands.
func (s *script) play(text string) string {
	var out, block []string
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		line := lines[i]
		if line != "----" {
			out = append(out, line)
			if line != "" && !strings.HasPrefix(line, "#") {
				block = append(block, line)
			}
			continue
		}
		out = append(out, line)
		for _, cmd := range block {
			said := s.say(cmd)
			if len(block) > 1 {
				for k := range said {
					what, _, _ := strings.Cut(cmd, " == ")
					said[k] = what + ": " + said[k]
				}
			}
			out = append(out, said...)
		}
		block = nil
		for i+1 < len(lines) && lines[i+1] != "" {
			i++ // skip the recorded output
		}
	}
	for _, cmd := range block {
		s.c.T.Errorf("no ---- after %q", cmd)
	}
	return strings.Join(out, "\n") + "\n"
}

// say runs one command and returns its output, with the error as the last line.
func (s *script) say(line string) []string {
	began := time.Now()
	out, err := s.run(strings.Fields(line))
	if os.Getenv(lab.LogVariable) != "" || testing.Verbose() {
		s.c.T.Logf("%8.2f s +%.2f: %s => %s %v", began.Sub(s.c.Began).Seconds(), time.Since(began).Seconds(), line, strings.Join(out, " | "), err)
	}
	if err != nil {
		return append(out, "error: "+err.Error())
	}
	return out
}

// run runs one command:
//
//	server NAME [expect=3] [bootstrap] [join=a,b] [ip=..] [id=N] [node=NAME] [memory] [flag=-x=y]
//	client NAME ...                 describe a machine; join names machines
//	start NAME...                   start agents, one after the other
//	stop|leave|kill NAME...         SIGTERM without and with a leave, SIGKILL
//	restart NAME...                 kill if it runs, and start
//	announce NAME                   announce a restart, as SIGUSR2 does
//	move NAME                       give a machine that is down a new address
//	wipe NAME [id=N]                empty its data directory
//	age NAME 200h                   say in its data directory that it last ran so long ago
//	recover NAME                    make a server that is down the only voter, by peers.json
//	giveway NAME...                 make a server drop its history for the other one
//	cut A B | cutoneway A B | isolate A | heal | loss 30% | delay 100ms
//	block PORT NAME...              drop what arrives at this port of the machines, until heal
//	freeze|thaw NAME                SIGSTOP and SIGCONT
//	settle                          wait for the fixed point of a healthy cluster
//	advance 10s                     let an outage, a workload or a timer run
//	await 15s COMMAND == ANSWER     poll until COMMAND says ANSWER ("|" between lines)
//	hold 60s COMMAND == ANSWER      the same, but COMMAND must always say ANSWER
//	lead NAME                       transfer the leadership to it
//	leader                          whether there is one
//	leaders                         the servers that believe that they lead
//	clusters                        number of cluster IDs
//	members|peers|catalog NAME      as this agent reads them
//	alive NAME                      number of live members
//	state                           compare the catalogs of all servers
//	register NAME SERVICE PORT      register a service at this agent, with a TTL check
//	check NAME SERVICE STATUS       set the status of its check
//	put NAME NODE                   register a node in the catalog through this agent
//	dig NAME DOMAINNAME [TYPE]      resolve a name at this agent
//	flood NAME N                    resolve N names that do not exist
//	forceleave NAME NODE [prune]    remove a node through this agent
//	ask NAME DOMAINNAME TYPE == ANSWER, asked      resolve a name every 10 ms until "asked"
//	write NAME, written 3s          register nodes every 50 ms until "written", with no longer gap
//	kept                            whether all servers have all acknowledged writes
//	log NAME WORDS                  whether its log has WORDS since its start
func (s *script) run(f []string) ([]string, error) {
	c := s.c
	switch f[0] {
	case "server", "client":
		return nil, s.define(f)
	case "start", "stop", "leave", "kill", "restart", "move", "isolate", "wipe", "recover", "giveway":
		return s.each(f)
	case "cut", "cutoneway", "heal", "loss", "delay":
		return nil, s.disturb(f)
	case "block":
		return nil, s.block(f)
	case "freeze":
		c.Net.Host(c.Nodes[f[1]].IP).Freeze()
		return nil, nil
	case "thaw":
		c.Net.Host(c.Nodes[f[1]].IP).Thaw()
		return nil, nil
	case "settle":
		c.Settle()
		return nil, nil
	case "advance":
		d, err := time.ParseDuration(f[1])
		time.Sleep(d)
		return nil, err
	case "await", "hold":
		return s.until(f)
	case "leader":
		if c.Leader() == nil {
			return []string{"none"}, nil
		}
		return []string{"one"}, nil
	case "leaders":
		return leaders(c), nil
	case "age":
		return nil, age(c.Nodes[f[1]], f[2])
	case "clusters":
		return []string{strconv.Itoa(len(c.ClusterIDs()))}, nil
	case "state":
		return []string{same(c)}, nil
	case "asked":
		return s.asked()
	case "written":
		return s.written(f[1])
	case "kept":
		return s.kept(), nil
	}
	n := c.Nodes[f[1]]
	if n == nil {
		return nil, fmt.Errorf("no machine %s", f[1])
	}
	if n.Agent == nil && f[0] != "log" {
		return nil, fmt.Errorf("%s is not running", n.Key)
	}
	return s.at(n, f)
}

// at runs the commands that address one agent.
func (s *script) at(n *lab.Node, f []string) ([]string, error) {
	c := s.c
	switch f[0] {
	case "lead":
		return nil, s.lead(n)
	case "announce":
		n.AnnounceRestart(c.T.Context())
		return nil, nil
	case "members":
		return members(n), nil
	case "alive":
		return []string{strconv.Itoa(alive(n))}, nil
	case "peers":
		return peers(c, n), nil
	case "catalog":
		how := rpc.Default
		if len(f) > 2 {
			how = map[string]rpc.Consistency{"stale": rpc.Stale, "consistent": rpc.Consistent}[f[2]]
		}
		return catalogAt(c, n, how)
	case "register":
		port, err := strconv.Atoi(f[3])
		if err != nil {
			return nil, err
		}
		return nil, register(n, f[2], port)
	case "check":
		return nil, n.Local.UpdateTTL(c.T.Context(), "service:"+f[2], catalog.Status(f[3]), "reported")
	case "put":
		return nil, putNode(c, n, f[2])
	case "dig":
		qtype := dns.TypeA
		if len(f) > 3 {
			qtype = dns.StringToType[f[3]]
		}
		return []string{dig(n, f[2], qtype)}, nil
	case "flood":
		return s.flood(n, f[2])
	case "forceleave":
		_, err := rpc.Call(c.T.Context(), n.Caller, rpc.PoolForceLeave, &rpc.ForceLeaveRequest{Node: f[2], Prune: slices.Contains(f, "prune")})
		return nil, err
	case "ask":
		_, want, _ := strings.Cut(strings.Join(f, " "), " == ")
		s.prober = probe(c, n, f[2], dns.StringToType[f[3]], want)
		return nil, nil
	case "write":
		s.rounds++
		s.writer = writeNodes(c, n, s.rounds)
		return nil, nil
	case "log":
		words := strings.Join(f[2:], " ")
		for _, e := range n.Logs.All() {
			if strings.Contains(fmt.Sprint(e.Message, " ", e.ContextMap()), words) {
				return []string{"yes"}, nil
			}
		}
		return []string{"no"}, nil
	}
	return nil, fmt.Errorf("unknown command")
}

func (s *script) define(f []string) error {
	d := lab.Spec{Key: f[1], Server: f[0] == "server"}
	for _, o := range f[2:] {
		name, value, _ := strings.Cut(o, "=")
		var err error
		switch name {
		case "expect":
			d.Expect, err = strconv.Atoi(value)
		case "id":
			d.ID, err = strconv.Atoi(value)
		case "bootstrap":
			d.Bootstrap = true
		case "memory":
			d.Memory = true
		case "join":
			d.Join = strings.Split(value, ",")
		case "ip":
			d.IP = value
		case "node":
			d.Name = value
		case "flag":
			d.Flags = append(d.Flags, value)
		default:
			err = fmt.Errorf("unknown option %s", o)
		}
		if err != nil {
			return err
		}
	}
	s.c.Add(d)
	return nil
}

// each applies a command to each machine that it names.
func (s *script) each(f []string) ([]string, error) {
	c := s.c
	var out []string
	for _, key := range f[1:] {
		if strings.Contains(key, "=") {
			continue
		}
		n := c.Nodes[key]
		if n == nil {
			return out, fmt.Errorf("no machine %s", key)
		}
		var err error
		switch f[0] {
		case "start":
			err = c.Start(n)
		case "stop":
			err = c.Stop(n)
		case "leave":
			err = c.Leave(n)
		case "kill":
			err = c.Kill(n)
		case "restart":
			if n.Agent != nil {
				err = c.Kill(n)
			}
			if err == nil {
				err = c.Start(n)
			}
		case "move":
			c.Move(n, "")
		case "recover":
			err = recoverAlone(n)
		case "giveway":
			_, err = n.Store.Forks().GiveWay(c.T.Context(), false)
		case "isolate":
			c.Net.Isolate(n.IP)
		case "wipe":
			err = os.RemoveAll(n.Dir())
			if id, ok := strings.CutPrefix(f[len(f)-1], "id="); ok {
				n.ID = fmt.Sprintf("00000000-0000-4000-8000-%012s", id)
			}
		}
		if err != nil {
			out = append(out, fmt.Sprintf("%s: %v", key, err))
		}
	}
	return out, nil
}

func (s *script) disturb(f []string) error {
	c := s.c
	ip := func(i int) string { return c.Nodes[f[i]].IP }
	switch f[0] {
	case "cut":
		c.Net.Cut(ip(1), ip(2))
	case "cutoneway":
		c.Net.CutOneWay(ip(1), ip(2))
	case "heal":
		c.Net.HealAll()
	case "loss":
		share, err := strconv.Atoi(strings.TrimSuffix(f[1], "%"))
		if err != nil {
			return err
		}
		c.Rule.Loss = float64(share) / 100
		c.Net.SetDefault(c.Rule)
	case "delay":
		d, err := time.ParseDuration(f[1])
		if err != nil {
			return err
		}
		c.Rule = memnet.Rule{Delay: d, Loss: c.Rule.Loss}
		c.Net.SetDefault(c.Rule)
	}
	return nil
}

func (s *script) block(f []string) error {
	port, err := strconv.ParseUint(f[1], 10, 16)
	for _, key := range f[2:] {
		for _, from := range s.c.Nodes {
			if from.Key != key {
				s.c.Net.CutPort(from.IP, s.c.Nodes[key].IP, uint16(port))
			}
		}
	}
	return err
}

// until polls a command for await and hold, and compares its output.
func (s *script) until(f []string) ([]string, error) {
	within, err := time.ParseDuration(f[1])
	if err != nil {
		return nil, err
	}
	cmd, want, ok := strings.Cut(strings.Join(f[2:], " "), " == ")
	if !ok {
		return nil, fmt.Errorf("%s needs COMMAND == ANSWER", f[0])
	}
	last, began := "", time.Now()
	reached := s.c.Await(within, func() bool {
		out, err := s.run(strings.Fields(cmd))
		if err != nil {
			out = append(out, "error: "+err.Error())
		}
		last = strings.Join(out, " | ")
		return (last == want) == (f[0] == "await")
	})
	switch {
	case f[0] == "await" && reached:
		return []string{fmt.Sprintf("within %s", f[1])}, nil
	case f[0] == "hold" && !reached:
		return []string{fmt.Sprintf("for %s", f[1])}, nil
	}
	s.c.T.Logf("after %v: %s", time.Since(began).Round(100*time.Millisecond), last)
	return []string{"NO"}, nil
}

// lead transfers the leadership to a server.
func (s *script) lead(n *lab.Node) error {
	var err error
	done := s.c.Await(30*time.Second, func() bool {
		if n.Store.IsLeader() {
			return true
		}
		_, err = rpc.Call(s.c.T.Context(), n.Caller, rpc.RaftTransferLeader, &rpc.RaftPeerRequest{ID: n.ID})
		return s.c.Await(time.Second, n.Store.IsLeader)
	})
	if !done {
		return fmt.Errorf("%s does not lead: %v", n.Key, err)
	}
	return nil
}

// flood resolves names that do not exist, and reports how many names more the agent
// keeps in memory.
func (s *script) flood(n *lab.Node, count string) ([]string, error) {
	many, err := strconv.Atoi(count)
	if err != nil {
		return nil, err
	}
	before := n.Mirror.Stats()
	answers := map[string]int{}
	began := time.Now()
	for i := range many {
		answers[dig(n, fmt.Sprintf("nothing-%d.service.consul", i), dns.TypeA)]++
	}
	after := n.Mirror.Stats()
	out := []string{fmt.Sprintf("%v, %d names more kept", answers, after.Names-before.Names)}
	if took := time.Since(began); took > 0 {
		out = append(out, "it waited for a server")
		s.c.T.Logf("the flood took %v", took)
	}
	return out, nil
}

func (s *script) asked() ([]string, error) {
	a := s.prober
	a.halt()
	s.prober = nil
	s.c.T.Logf("asked %d times", a.asked)
	if a.asked == 0 {
		return []string{"nothing was asked"}, nil
	}
	if len(a.wrong) > 0 {
		return []string{fmt.Sprintf("%d of %d answers were wrong: %v", len(a.wrong), a.asked, a.wrong)}, nil
	}
	return []string{"every answer was right"}, nil
}

func (s *script) written(gap string) ([]string, error) {
	w := s.writer
	w.halt()
	s.writer = nil
	limit, err := time.ParseDuration(gap)
	if err != nil {
		return nil, err
	}
	s.c.T.Logf("%d writes acknowledged, longest gap %v, errors %v", len(w.acked), w.worst.Round(10*time.Millisecond), w.errors)
	out := []string{"no gap longer than " + gap}
	if w.worst > limit || len(w.acked) == 0 {
		out[0] = fmt.Sprintf("%d writes, a gap of %s", len(w.acked), w.worst.Round(100*time.Millisecond))
	}
	s.acked = append(s.acked, w.acked...)
	return out, nil
}

// kept reports the acknowledged writes that a server lacks. Each server has 10 s to
// catch up.
func (s *script) kept() []string {
	var out []string
	for _, n := range s.c.Running(true) {
		stored := storesNodes(n, s.acked...)
		if !s.c.Await(10*time.Second, func() bool { return stored() == nil }) {
			out = append(out, fmt.Sprint(stored()))
		}
	}
	if len(out) == 0 && len(s.acked) > 0 {
		return []string{"all that was acknowledged"}
	}
	return out
}
