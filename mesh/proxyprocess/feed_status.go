package proxyprocess

import (
	"cmp"
	"context"
	"slices"
	"time"

	"consul.internal/mesh/proxy"
)

// askTime is how long the agent waits for the proxy processes' status. It exceeds the timeout with which they probe the virtual
// address redirect.
const askTime = 3 * time.Second

// connected returns the proxy processes that have sent at least one report, newest first.
func (f *Feed) connected() (all []client) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.clients {
		if c.status.PID != 0 {
			all = append(all, *c)
		}
	}
	slices.SortFunc(all, func(a, b client) int { return b.status.Started.Compare(a.status.Started) })
	return all
}

// Status implements proxy.Reporter. It returns the sidecars of the active proxy process, and the combined traffic of all processes
// that reply, including retired ones.
func (f *Feed) Status(ctx context.Context) *proxy.Status {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	out := &proxy.Status{Names: "missing"}
	var processes []proxy.ProcessStatus
	var traffic []proxy.PairStatus
	for _, c := range f.connected() {
		var one *proxy.Status
		if c.call(ctx, methodStatus, nil, &one) != nil || one == nil || len(one.Processes) != 1 {
			continue
		}
		if processes, traffic = append(processes, one.Processes[0]), addTraffic(traffic, one.Traffic); !one.Processes[0].Retired {
			out = one
		}
	}
	slices.Reverse(processes)
	out.Socket, out.Processes, out.Traffic = f.socket, processes, traffic
	return out
}

// Explain implements proxy.Reporter. It forwards the request to the active proxy process.
func (f *Feed) Explain(ctx context.Context, in proxy.ExplainRequest) (out proxy.Explanation) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for _, c := range f.connected() {
		if !c.status.Retired {
			if err := c.call(ctx, methodExplain, in, &out); err != nil {
				out.Error = "the proxy does not answer: " + err.Error()
			}
			return out
		}
	}
	return proxy.Explanation{Error: "no proxy is connected to " + f.socket + "; see: systemctl status consul-proxy"}
}

func addTraffic(sum, more []proxy.PairStatus) []proxy.PairStatus {
	for _, p := range more {
		at := slices.IndexFunc(sum, func(s proxy.PairStatus) bool { return s.Pair == p.Pair })
		if at < 0 {
			sum = append(sum, p)
			continue
		}
		s := &sum[at]
		s.Open, s.Connections, s.Errors = s.Open+p.Open, s.Connections+p.Connections, s.Errors+p.Errors
		s.Sent, s.Received, s.OnTrial = s.Sent+p.Sent, s.Received+p.Received, s.OnTrial+p.OnTrial
		s.LastError = cmp.Or(s.LastError, p.LastError)
	}
	return sum
}
