package scale

import (
	"context"
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
	"time"
)

var (
	binary  = flag.String("binary", "", "the consul binary to measure")
	number  = flag.Int("agents", 1000, "how many agents to play")
	calling = flag.Bool("calls", true, "have the agents call the servers, besides following names")
	serving = flag.Int("servers", 1, "how many servers they use")
)

// measured is the service whose changes are timed.
const measured = "web"

// wait polls until all agents are as they should be, and returns how long that took for 50, 99
// and 100 of 100 agents.
func wait(b *testing.B, agents []*agent, limit time.Duration, done func(*agent) bool) [3]time.Duration {
	b.Helper()
	began := time.Now()
	var at [3]time.Duration
	for {
		n := 0
		for _, a := range agents {
			if done(a) {
				n++
			}
		}
		now := time.Since(began)
		for i, share := range []int{50, 99, 100} {
			if at[i] == 0 && n*100 >= share*len(agents) {
				at[i] = now
			}
		}
		if at[2] != 0 {
			return at
		}
		if now > limit {
			b.Fatalf("after %v only %d of %d agents", limit, n, len(agents))
		}
		<-time.After(time.Millisecond + time.Duration(len(agents))*20*time.Microsecond) // looking takes time from the servers
	}
}

func fresh(a *agent) bool {
	st, err := a.mirror.State(context.Background(), "")
	return err == nil && !st.Stale && st.Age < 1500*time.Millisecond
}

// cluster is the servers and the agents that are played at them.
type cluster struct {
	b       *testing.B
	servers []*server
	agents  []*agent
}

// idleTime is how long idle servers are measured.
const idleTime = 20 * time.Second

// BenchmarkAgents prints what agents cost real servers. It measures no b.N.
func BenchmarkAgents(b *testing.B) {
	if *binary == "" {
		b.Skip("without -binary; see make bench-scale")
	}
	// A garbage collection would delay all played agents by seconds, and they would take their
	// servers for dead. Without it, each takes up to 1 MiB.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(int64(*number+1000) << 20))
	c := &cluster{b: b}
	for i := range *serving {
		c.servers = append(c.servers, newServer(b, i+1, *serving))
	}
	c.start()
	services := []string{measured}
	for i := range 19 {
		services = append(services, "service-"+strconv.Itoa(i))
	}
	for i, s := range services {
		for node := range 3 {
			if err := c.servers[0].register(s, node, 1000+i); err != nil {
				b.Fatal(err)
			}
		}
	}
	alone, small := c.load(idleTime/2), c.memory()

	registerNodes(b, c.servers[0], *number)
	c.agents = play(b, c.servers, *number, services)
	wait(b, c.agents, time.Minute, fresh)
	fmt.Printf("%d agents, %d names each, at %d servers\n", len(c.agents), len(services), len(c.servers))
	c.measureIdle(alone, small)
	c.measureChanges()
	c.measureRestart()
}

// start starts all servers and waits for the first write.
func (c *cluster) start() {
	for _, s := range c.servers {
		s.start(c.b)
	}
	for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		if err := c.servers[0].register(measured, 0, 1); err == nil {
			return
		} else if time.Now().After(deadline) {
			c.b.Fatal(err)
		}
	}
}

// memory returns the resident memory of all servers in KiB.
func (c *cluster) memory() (sum int) {
	for _, s := range c.servers {
		sum += s.memory(c.b)
	}
	return sum
}

// cpu returns the processor time that all servers have used.
func (c *cluster) cpu() (sum time.Duration) {
	for _, s := range c.servers {
		sum += s.cpu(c.b)
	}
	return sum
}

// load waits for d and returns how many cores all servers used meanwhile.
func (c *cluster) load(d time.Duration) float64 {
	before := c.cpu()
	<-time.After(d)
	return float64(c.cpu()-before) / float64(d)
}

// measureIdle prints what an idle agent adds to the load and memory of servers without agents.
func (c *cluster) measureIdle(load float64, memory int) {
	<-time.After(30 * time.Second) // from now on, as many connections for calls end as begin
	n := len(c.agents)
	bytes := traffic.Load()
	with := c.load(idleTime)
	bytes = (traffic.Load() - bytes) * int64(time.Minute/idleTime) / int64(n)
	fmt.Printf("  idle: %.4f %% of a core an agent (servers alone: %.2f %%)\n", 100*(with-load)/float64(n), 100*load)
	fmt.Printf("  memory: %d KiB an agent; traffic: %d bytes an agent and minute\n", (c.memory()-memory)/n, bytes)
}

// measureChanges changes a service that all agents follow, while a server answers
// DNS queries.
func (c *cluster) measureChanges() {
	// The pause leaves time to the played agents, which share the processors.
	pause := max(time.Second, time.Duration(len(c.agents))*400*time.Microsecond)
	changes := max(5, int(30*time.Second/pause))
	b, first := c.b, c.servers[0]
	stop := first.askDNS(b)
	load := c.load(idleTime / 2)
	quiet := stop()

	var times []time.Duration
	stop = first.askDNS(b)
	before, start := c.cpu(), time.Now()
	for i := range changes {
		sent := time.Now()
		if err := first.register(measured, 0, 2000+i); err != nil {
			b.Fatal(err)
		}
		<-time.After(pause)
		wait(b, c.agents, time.Minute, func(a *agent) bool { return a.changed.Load() > sent.UnixNano() })
		for _, a := range c.agents {
			times = append(times, time.Unix(0, a.changed.Load()).Sub(sent).Round(100*time.Microsecond))
		}
	}
	used := c.cpu() - before - time.Duration(load*float64(time.Since(start)))
	busy := stop()
	slices.Sort(times)
	fmt.Printf("  a change is at 50, 99 and 100 %% after %v, %v, %v; %v of CPU a follower\n",
		times[len(times)/2], times[len(times)*99/100], times[len(times)-1], (used / time.Duration(len(times))).Round(100*time.Nanosecond))
	fmt.Printf("  99 %% of DNS answers of a server meanwhile within %v, without changes %v\n", busy, quiet)
}

// measureRestart kills all servers and starts them again.
func (c *cluster) measureRestart() {
	for _, s := range c.servers {
		s.kill(c.b)
	}
	<-time.After(3 * time.Second)
	started := time.Now()
	since := func() time.Duration { return time.Since(started).Round(time.Millisecond) }
	c.start()
	wrote, term := since(), c.servers[0].term(c.b)
	for !slices.ContainsFunc(c.agents, fresh) && since() < time.Minute {
		<-time.After(100 * time.Millisecond)
	}
	first := since()
	at := wait(c.b, c.agents, time.Minute, fresh)
	fmt.Printf("  all servers restarted: first write after %v, first agent fresh after %v, 50, 99, 100 %% after %v, %v, %v; %d elections after the first\n", wrote, first,
		(first + at[0]).Round(time.Millisecond), (first + at[1]).Round(time.Millisecond), (first + at[2]).Round(time.Millisecond), c.servers[0].term(c.b)-term)
}
