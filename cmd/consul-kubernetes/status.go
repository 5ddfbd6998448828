package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"

	"go.uber.org/zap"

	"consul.internal/internal/logx"
	"consul.internal/internal/reconcile"
)

// status is the state of this replica, as reported by /health.
type status struct {
	ClusterID  string // the UID of the namespace kube-system; "" until the API server has answered
	Active     bool   // this replica holds the Lease
	LeaseError string // why the last attempt to read or renew the Lease failed
	reconcile.Status
	HeartbeatFailures uint64
}

// current reports whether this replica is keeping the catalog up to date.
func (s status) current() bool { return s.Active && s.healthy() && !s.Compared.IsZero() }

// healthy reports whether the last Lease request and the last reconciliation succeeded. It ignores problems with individual
// services.
func (s status) healthy() bool { return s.LeaseError == "" && s.Error == "" }

// serveStatus serves /health and /metrics until stop is called.
func serveStatus(l net.Listener, current func() status, log *zap.Logger) (stop func()) {
	server := &http.Server{
		Handler: statusHandler(current), ErrorLog: logx.Std(log),
		ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, MaxHeaderBytes: 16 << 10,
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := server.Serve(l); err != http.ErrServerClosed {
			log.Error("cannot serve /health and /metrics any more; restart the program", zap.Error(err))
		}
	})
	return func() {
		_ = server.Close() // the program ends anyway
		wg.Wait()
	}
}

func statusHandler(current func() status) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /health", func(w http.ResponseWriter, _ *http.Request) {
		s := current()
		w.Header().Set("Content-Type", "application/json")
		if !s.healthy() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		out := json.NewEncoder(w)
		out.SetIndent("", "  ")
		_ = out.Encode(s) // fails only if the client has left
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		current().writeMetrics(w)
	})
	return mux
}

func (s status) writeMetrics(w io.Writer) {
	number := map[bool]uint64{true: 1}
	for _, m := range []struct {
		name, kind, help string
		value            uint64
	}{
		{"active", "gauge", "1 if this copy holds the Lease.", number[s.Active]},
		{"current", "gauge", "1 if this copy keeps the catalog up to date.", number[s.current()]},
		{"instances", "gauge", "Instances that the cluster should have in the catalog.", uint64(s.Entries)},
		{"problems", "gauge", "Services with an invalid annotation or a refused change.", uint64(s.Troubled)},
		{"written_total", "counter", "Instances that were registered or changed.", s.Written},
		{"removed_total", "counter", "Instances that were deregistered.", s.Removed},
		{"failures_total", "counter", "Comparisons that failed.", s.Failures},
		{"heartbeat_failures_total", "counter", "Heartbeats that failed.", s.HeartbeatFailures},
	} {
		fmt.Fprintf(w, "# HELP %[1]s %[2]s\n# TYPE %[1]s %[3]s\n%[1]s %[4]d\n", "consul_kubernetes_"+m.name, m.help, m.kind, m.value)
	}
}
