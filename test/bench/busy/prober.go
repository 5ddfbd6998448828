//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A probeOrder tells the prober what to ask.
type probeOrder struct {
	Servers      [streamCount]netip.AddrPort
	MayLack      []int // the sorted nodes that the load takes out of the answers
	FirstQueries int   // how many first-time names were used before
}

type tallies [streamCount]tally

// A prober is the process that sends the DNS queries. The two processes exchange these JSON values:
//
//	to the prober    from the prober
//	a probeOrder     true, when it begins to send
//	true             (it stops sending)
//	end of input     the tallies
//
// The input ends when the agents are idle again. Only a lost query then makes the prober wait for its timeout.
type prober struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out *json.Decoder
}

// startPiped starts a process, and returns its input and its output.
func startPiped(cmd *exec.Cmd) (io.WriteCloser, *json.Decoder, error) {
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, nil, err
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, nil, err
	}
	return in, json.NewDecoder(out), cmd.Start()
}

func startProber(order probeOrder) (p *prober, err error) {
	p = &prober{cmd: exec.Command("/proc/self/exe", "-prober")}
	p.cmd.Env = append(os.Environ(), "GOGC=off", "GOMAXPROCS=4")
	if p.in, p.out, err = startPiped(p.cmd); err != nil {
		return nil, err
	}
	if err := json.NewEncoder(p.in).Encode(order); err != nil {
		return nil, err
	}
	if err := p.out.Decode(new(bool)); err != nil {
		return nil, fmt.Errorf("the prober did not start: %w", err)
	}
	return p, nil
}

func (p *prober) stopSending() error { return json.NewEncoder(p.in).Encode(true) }

func (p *prober) collect() (t tallies, err error) {
	p.in.Close()
	if err := p.out.Decode(&t); err != nil {
		return t, fmt.Errorf("the prober gave no result: %w", err)
	}
	return t, p.cmd.Wait()
}

// runProber is the main function of the prober's process.
func runProber(in io.Reader, out io.Writer) error {
	input, output := json.NewDecoder(in), json.NewEncoder(out)
	var order probeOrder
	if err := input.Decode(&order); err != nil {
		return err
	}
	var streams []*stream
	for id := range streamCount {
		s, err := openStream(id, &order)
		if err != nil {
			return err
		}
		streams = append(streams, s)
	}
	sentinels, err := startSentinels()
	if err != nil {
		return err
	}
	time.Sleep(20 * time.Millisecond) // The kernel turns its time stamps on in the background.
	if err := output.Encode(true); err != nil {
		return err
	}

	var wg sync.WaitGroup
	var stopped atomic.Bool
	wg.Go(func() {
		_ = input.Decode(new(bool)) // The end of the input also stops the queries.
		stopped.Store(true)
		_, _ = io.Copy(io.Discard, in)
	})
	var reader sync.WaitGroup
	defer reader.Wait()
	defer streams[overTCP].tcp.Close()
	reader.Go(streams[overTCP].readTCP)

	send(slices.Clone(streams), &stopped)
	wg.Wait()
	awaitAnswers(streams)
	pauses, err := collectPauses(sentinels)
	if err != nil {
		return err
	}
	var t tallies
	for _, s := range streams {
		t[s.id] = s.result(pauses)
	}
	return output.Encode(t)
}

// send sends the queries of all streams until stopped is set. The order is random, so that no server is always asked first.
func send(streams []*stream, stopped *atomic.Bool) {
	pause := unix.NsecToTimespec(450_000) // time.Sleep would round this up to a millisecond.
	for began, pass := time.Now(), 0; !stopped.Load(); pass++ {
		rand.Shuffle(len(streams), func(i, j int) { streams[i], streams[j] = streams[j], streams[i] })
		elapsed := time.Since(began)
		for _, s := range streams {
			s.sendDue(elapsed)
		}
		if pass%40 == 0 {
			readAll(streams)
		}
		_ = unix.Nanosleep(&pause, nil) // A signal only shortens the pause.
	}
}

func readAll(streams []*stream) {
	for _, s := range streams {
		if s.tcp == nil {
			s.readUDP()
		}
	}
}

// awaitAnswers gives outstanding queries another five seconds. An agent that waits for a core looks idle, and its late answers
// must not count as lost.
func awaitAnswers(streams []*stream) {
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		readAll(streams)
		if time.Now().After(end) || !slices.ContainsFunc(streams, func(s *stream) bool { return s.result(nil).Lost > 0 }) {
			return
		}
	}
}
