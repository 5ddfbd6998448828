package daemon_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
	"consul.internal/test/harness"
	"consul.internal/test/memnet"
	"github.com/miekg/dns"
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
			synctest.Test(t, func(t *testing.T) {
				switch got := (&script{c: newCluster(t)}).play(string(text)); {
				case got == string(text):
				case *update:
					mustSucceed(t, os.WriteFile(path, []byte(got), 0o600))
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
	c      *cluster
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
		s.c.t.Errorf("no ---- after %q", cmd)
	}
	return strings.Join(out, "\n") + "\n"
}

// say runs one command and returns its output, with the error as the last line.
func (s *script) say(line string) []string {
	began := time.Now()
	out, err := s.run(strings.Fields(line))
	if *clusterLog != "" || testing.Verbose() {
		s.c.t.Logf("%8.2f s +%.2f: %s => %s %v", began.Sub(s.c.began).Seconds(), time.Since(began).Seconds(), line, strings.Join(out, " | "), err)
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
//	cut A B | cutoneway A B | isolate A | heal | loss 30% | delay 100ms
//	block PORT NAME...              drop what arrives at this port of the machines, until heal
//	freeze|thaw NAME                SIGSTOP and SIGCONT
//	advance 10s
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
	case "start", "stop", "leave", "kill", "restart", "move", "isolate", "wipe", "recover":
		return s.each(f)
	case "cut", "cutoneway", "heal", "loss", "delay":
		return nil, s.disturb(f)
	case "block":
		return nil, s.block(f)
	case "freeze":
		c.net.Host(c.nodes[f[1]].ip).Freeze()
		return nil, nil
	case "thaw":
		c.net.Host(c.nodes[f[1]].ip).Thaw()
		return nil, nil
	case "advance":
		d, err := time.ParseDuration(f[1])
		time.Sleep(d)
		return nil, err
	case "await", "hold":
		return s.until(f)
	case "leader":
		if c.leader() == nil {
			return []string{"none"}, nil
		}
		return []string{"one"}, nil
	case "leaders":
		return c.leaders(), nil
	case "age":
		return nil, c.nodes[f[1]].age(f[2])
	case "clusters":
		return []string{strconv.Itoa(len(c.clusterIDs()))}, nil
	case "state":
		return []string{c.same()}, nil
	case "asked":
		return s.asked()
	case "written":
		return s.written(f[1])
	case "kept":
		return s.kept(), nil
	}
	n := c.nodes[f[1]]
	if n == nil {
		return nil, fmt.Errorf("no machine %s", f[1])
	}
	if n.d == nil && f[0] != "log" {
		return nil, fmt.Errorf("%s is not running", n.key)
	}
	return s.at(n, f)
}

// at runs the commands that address one agent.
func (s *script) at(n *labNode, f []string) ([]string, error) {
	c := s.c
	switch f[0] {
	case "lead":
		return nil, s.lead(n)
	case "announce":
		n.d.AnnounceRestart(c.t.Context())
		return nil, nil
	case "members":
		return c.members(n), nil
	case "alive":
		return []string{strconv.Itoa(alive(n))}, nil
	case "peers":
		return c.peers(n), nil
	case "catalog":
		how := rpc.Default
		if len(f) > 2 {
			how = map[string]rpc.Consistency{"stale": rpc.Stale, "consistent": rpc.Consistent}[f[2]]
		}
		return c.catalog(n, how)
	case "register":
		port, err := strconv.Atoi(f[3])
		if err != nil {
			return nil, err
		}
		return nil, n.register(f[2], port)
	case "check":
		return nil, n.d.Local().UpdateTTL(c.t.Context(), "service:"+f[2], catalog.Status(f[3]), "reported")
	case "put":
		return nil, c.put(n, f[2])
	case "dig":
		qtype := dns.TypeA
		if len(f) > 3 {
			qtype = dns.StringToType[f[3]]
		}
		return []string{c.dig(n, f[2], qtype)}, nil
	case "flood":
		return s.flood(n, f[2])
	case "forceleave":
		_, err := rpc.Call(c.t.Context(), n.d.Caller(), rpc.PoolForceLeave, &rpc.ForceLeaveRequest{Node: f[2], Prune: slices.Contains(f, "prune")})
		return nil, err
	case "ask":
		_, want, _ := strings.Cut(strings.Join(f, " "), " == ")
		c.prober = c.probe(n, f[2], dns.StringToType[f[3]], want)
		return nil, nil
	case "write":
		s.rounds++
		c.writer = c.writeNodes(n, s.rounds)
		return nil, nil
	case "log":
		words := strings.Join(f[2:], " ")
		for _, e := range n.logs.All() {
			if strings.Contains(fmt.Sprint(e.Message, " ", e.ContextMap()), words) {
				return []string{"yes"}, nil
			}
		}
		return []string{"no"}, nil
	}
	return nil, fmt.Errorf("unknown command")
}

func (s *script) define(f []string) error {
	d := spec{key: f[1], server: f[0] == "server"}
	for _, o := range f[2:] {
		name, value, _ := strings.Cut(o, "=")
		var err error
		switch name {
		case "expect":
			d.expect, err = strconv.Atoi(value)
		case "id":
			d.id, err = strconv.Atoi(value)
		case "bootstrap":
			d.bootstrap = true
		case "memory":
			d.memory = true
		case "join":
			d.join = strings.Split(value, ",")
		case "ip":
			d.ip = value
		case "node":
			d.name = value
		case "flag":
			d.flags = append(d.flags, value)
		default:
			err = fmt.Errorf("unknown option %s", o)
		}
		if err != nil {
			return err
		}
	}
	s.c.add(d)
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
		n := c.nodes[key]
		if n == nil {
			return out, fmt.Errorf("no machine %s", key)
		}
		var err error
		switch f[0] {
		case "start":
			err = c.start(n)
		case "stop":
			err = c.stop(n)
		case "leave":
			err = c.leave(n)
		case "kill":
			err = c.kill(n)
		case "restart":
			if n.d != nil {
				err = c.kill(n)
			}
			if err == nil {
				err = c.start(n)
			}
		case "move":
			c.move(n, "")
		case "recover":
			err = n.recoverAlone()
		case "isolate":
			c.net.Isolate(n.ip)
		case "wipe":
			n.end.Wait()
			err = os.RemoveAll(n.dir)
			if id, ok := strings.CutPrefix(f[len(f)-1], "id="); ok {
				n.id = fmt.Sprintf("00000000-0000-4000-8000-%012s", id)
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
	ip := func(i int) string { return c.nodes[f[i]].ip }
	switch f[0] {
	case "cut":
		c.net.Cut(ip(1), ip(2))
	case "cutoneway":
		c.net.CutOneWay(ip(1), ip(2))
	case "heal":
		c.net.HealAll()
	case "loss":
		share, err := strconv.Atoi(strings.TrimSuffix(f[1], "%"))
		if err != nil {
			return err
		}
		c.rule.Loss = float64(share) / 100
		c.net.SetDefault(c.rule)
	case "delay":
		d, err := time.ParseDuration(f[1])
		if err != nil {
			return err
		}
		c.rule = memnet.Rule{Delay: d, Loss: c.rule.Loss}
		c.net.SetDefault(c.rule)
	}
	return nil
}

func (s *script) block(f []string) error {
	port, err := strconv.ParseUint(f[1], 10, 16)
	for _, key := range f[2:] {
		for _, from := range s.c.nodes {
			if from.key != key {
				s.c.net.CutPort(from.ip, s.c.nodes[key].ip, uint16(port))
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
	reached := s.c.await(within, func() bool {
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
	s.c.t.Logf("after %v: %s", time.Since(began).Round(100*time.Millisecond), last)
	return []string{"NO"}, nil
}

// lead transfers the leadership to a server.
func (s *script) lead(n *labNode) error {
	var err error
	done := s.c.await(30*time.Second, func() bool {
		if n.d.Store().IsLeader() {
			return true
		}
		_, err = rpc.Call(s.c.t.Context(), n.d.Caller(), rpc.RaftTransferLeader, &rpc.RaftPeerRequest{ID: n.id})
		return s.c.await(time.Second, n.d.Store().IsLeader)
	})
	if !done {
		return fmt.Errorf("%s does not lead: %v", n.key, err)
	}
	return nil
}

// flood resolves names that do not exist, and reports how many names more the agent
// keeps in memory.
func (s *script) flood(n *labNode, count string) ([]string, error) {
	many, err := strconv.Atoi(count)
	if err != nil {
		return nil, err
	}
	before := n.d.Mirror().Stats()
	answers := map[string]int{}
	began := time.Now()
	for i := range many {
		answers[s.c.dig(n, fmt.Sprintf("nothing-%d.service.consul", i), dns.TypeA)]++
	}
	after := n.d.Mirror().Stats()
	out := []string{fmt.Sprintf("%v, %d names more kept", answers, after.Names-before.Names)}
	if took := time.Since(began); took > 0 {
		out = append(out, "it waited for a server")
		s.c.t.Logf("the flood took %v", took)
	}
	return out, nil
}

func (s *script) asked() ([]string, error) {
	a := s.c.prober
	a.halt()
	s.c.prober = nil
	s.c.t.Logf("asked %d times", a.asked)
	if a.asked == 0 {
		return []string{"nothing was asked"}, nil
	}
	if len(a.wrong) > 0 {
		return []string{fmt.Sprintf("%d of %d answers were wrong: %v", len(a.wrong), a.asked, a.wrong)}, nil
	}
	return []string{"every answer was right"}, nil
}

func (s *script) written(gap string) ([]string, error) {
	w := s.c.writer
	w.halt()
	s.c.writer = nil
	limit, err := time.ParseDuration(gap)
	if err != nil {
		return nil, err
	}
	s.c.t.Logf("%d writes acknowledged, longest gap %v, errors %v", len(w.acked), w.worst.Round(10*time.Millisecond), w.errors)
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
	for _, n := range s.c.running(true) {
		lost := 0
		s.c.await(10*time.Second, func() bool {
			lost = 0
			for _, name := range s.acked {
				if _, ok := n.d.Store().State().Node(name); !ok {
					lost++
				}
			}
			return lost == 0
		})
		if lost > 0 {
			out = append(out, fmt.Sprintf("%s lacks %d acknowledged writes", n.key, lost))
		}
	}
	if len(out) == 0 && len(s.acked) > 0 {
		return []string{"all that was acknowledged"}
	}
	return out
}
