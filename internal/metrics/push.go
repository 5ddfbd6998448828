package metrics

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/sleep"

	"go.uber.org/zap"
)

// Protocol is the wire protocol used to push metrics to a Collector.
type Protocol string

// Supported protocols. StatsD and DogStatsD use UDP; Statsite uses TCP.
const (
	StatsD    Protocol = "statsd"
	DogStatsD Protocol = "dogstatsd"
	Statsite  Protocol = "statsite"
)

// Collector describes an external server to which metrics are pushed after each interval.
type Collector struct {
	Protocol Protocol
	Addr     string // host:port; resolved on every push
	// Hostname, if non-empty, is inserted after the prefix in gauge names, so that agents sharing
	// a collector do not overwrite each other's gauges.
	Hostname string
	Tags     []string // added to every line; DogStatsD only
}

const (
	// collectorPort is the default port of statsd.
	collectorPort = "8125"
	// packetSize is small enough to avoid IP fragmentation, and matches other statsd clients.
	packetSize = 1400
	// maxPushed limits the samples sent per timer and interval. If there are more, a subset is
	// sent along with its sample rate.
	maxPushed = 32
	// burst is how many packets are sent before pausing for burstPause. One burst fits in a
	// Linux socket buffer.
	burst      = 64
	burstPause = 10 * time.Millisecond
	// pushTimeout bounds one push, so that the next one starts on time.
	pushTimeout = Interval / 2
)

// Validate returns an error if c.Addr is not a valid address.
func (c *Collector) Validate() error {
	host, port, err := net.SplitHostPort(c.target())
	if err != nil {
		return err
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return fmt.Errorf("the port %q of the metrics collector must be a number from 1 to 65535", port)
	}
	if host == "" {
		return errors.New("the address of the metrics collector has no host: write HOST:PORT")
	}
	return nil
}

// target returns c.Addr, adding the default port if it has none.
func (c *Collector) target() string {
	if _, _, err := net.SplitHostPort(c.Addr); err != nil && !strings.Contains(c.Addr, ":") {
		return net.JoinHostPort(c.Addr, collectorPort)
	}
	return c.Addr
}

func (c *Collector) dial(ctx context.Context) (net.Conn, error) {
	network := "udp"
	if c.Protocol == Statsite {
		network = "tcp"
	}
	return new(net.Dialer).DialContext(ctx, network, c.target())
}

// Try dials the collector and returns any error. Over UDP, success does not prove that the
// collector is listening.
func (c *Collector) Try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	conn, err := c.dial(ctx)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Push sends each interval's metrics to the collectors until ctx is done. A slow collector
// misses intervals but does not delay the other collectors.
func (r *Registry) Push(ctx context.Context, log *zap.Logger, collectors ...Collector) {
	if r == nil {
		return
	}
	var wg sync.WaitGroup
	for _, c := range collectors {
		wg.Go(func() {
			r.push(ctx, log.With(zap.String("collector", string(c.Protocol)), zap.String("addr", c.Addr)), c)
		})
	}
	wg.Wait()
}

func (r *Registry) push(ctx context.Context, log *zap.Logger, c Collector) {
	failed := false
	for {
		now := time.Now()
		n := number(now)
		if !sleep.For(ctx, time.Unix(0, (n+1)*int64(Interval)).Sub(now)) {
			return
		}
		failed = r.tell(ctx, log, &c, n, failed)
	}
}

// tell pushes interval n and reports whether the push failed. It logs only when the outcome
// differs from the previous push.
func (r *Registry) tell(ctx context.Context, log *zap.Logger, c *Collector, n int64, failed bool) bool {
	err := c.send(ctx, r.packets(n, c))
	switch {
	case ctx.Err() != nil:
		return failed
	case err != nil && !failed:
		log.Warn("could not send metrics to the collector; they are lost until it can be reached: "+
			"check that it runs at the address in the telemetry block", zap.Error(err))
	case err == nil && failed:
		log.Info("the metrics collector can be reached again")
	}
	return err != nil
}

// send writes packets within pushTimeout. A UDP write may fail if nothing is listening; the
// remaining packets are still sent.
func (c *Collector) send(ctx context.Context, packets [][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	conn, err := c.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if until, ok := ctx.Deadline(); ok {
		if err := conn.SetWriteDeadline(until); err != nil {
			return err
		}
	}
	for i, p := range packets {
		if _, wrong := conn.Write(p); wrong != nil {
			err = wrong
			if c.Protocol == Statsite {
				return err
			}
		}
		if i%burst == burst-1 && !sleep.For(ctx, burstPause) {
			return context.Cause(ctx)
		}
	}
	return err
}

// packets returns the lines of interval n in as few packets as possible.
func (r *Registry) packets(n int64, c *Collector) [][]byte {
	var all [][]byte
	var packet []byte
	for _, s := range r.visible() {
		for _, line := range r.lines(s, n, c) {
			if len(packet)+len(line)+1 > packetSize && len(packet) > 0 {
				all, packet = append(all, packet), nil
			}
			packet = append(append(packet, line...), '\n')
		}
	}
	if len(packet) > 0 {
		all = append(all, packet)
	}
	return all
}

// lines returns the lines of a series for interval n. Histograms are left out: timers
// have the same values, and collectors compute their own quantiles.
func (r *Registry) lines(s *series, n int64, c *Collector) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	name, tags := r.pushed(s, c)
	one := func(v float64, kind string) string {
		return name + ":" + strconv.FormatFloat(v, 'f', -1, 64) + "|" + kind + tags
	}
	switch s.kind {
	case gauge:
		switch {
		case s.touched.IsZero() || (!s.own.Load() && time.Since(s.touched) > max(r.retention, 2*Interval)):
			return nil
		case s.value < 0 && c.Protocol != DogStatsD: // statsd treats a signed value as a delta, so reset to 0 first
			return []string{one(0, "g"), one(s.value, "g")}
		}
		return []string{one(s.value, "g")}
	case counter:
		if w, seen := s.interval(n); seen {
			return []string{one(w.sum, "c")}
		}
	case sample:
		return timings(s.within(n), one)
	}
	return nil
}

// timings returns at most maxPushed lines for a timer's values, each with its sample
// rate.
func timings(w window, one func(float64, string) string) []string {
	if w.count == 0 {
		return nil
	}
	values := w.values
	if len(values) > maxPushed {
		step := float64(len(values)) / maxPushed
		values = make([]float32, maxPushed)
		for i := range values {
			values[i] = w.values[int(float64(i)*step)]
		}
	}
	kind := "ms"
	if w.count > len(values) {
		kind += "|@" + strconv.FormatFloat(float64(len(values))/float64(w.count), 'f', 6, 64)
	}
	lines := make([]string, len(values))
	for i, v := range values {
		lines[i] = one(math.Round(float64(v)*1e6)/1e6, kind)
	}
	return lines
}

// within returns a copy of interval n, including its samples. The caller holds s.mu.
func (s *series) within(n int64) window {
	for _, w := range []window{s.now, s.last} {
		if w.n == n {
			w.values = slices.Clone(w.values)
			return w
		}
	}
	return window{}
}

var (
	// These replace the characters that are reserved in the statsd protocols.
	nameClean = strings.NewReplacer(":", "_", "|", "_", "@", "_", " ", "_", "\n", "_", "#", "_")
	tagClean  = strings.NewReplacer(",", "_", "|", "_", "\n", "_", "#", "_", "@", "_")
)

// pushed returns the name and tag suffix under which s is sent to c.
func (r *Registry) pushed(s *series, c *Collector) (name, tags string) {
	name = s.name
	if c.Hostname != "" && s.kind == gauge {
		name = r.hosted(name, c.Hostname)
	}
	if c.Protocol != DogStatsD {
		for _, l := range s.labels {
			name += "." + l.Value
		}
		return nameClean.Replace(name), ""
	}
	all := slices.Clone(c.Tags)
	for _, l := range s.labels {
		all = append(all, l.Name+":"+l.Value)
	}
	for i := range all {
		all[i] = tagClean.Replace(all[i])
	}
	if len(all) > 0 {
		tags = "|#" + strings.Join(all, ",")
	}
	return nameClean.Replace(name), tags
}
