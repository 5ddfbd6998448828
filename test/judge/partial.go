package judge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"

	"consul.internal/cmd/consul/migrate/clustercopy"
	"consul.internal/internal/client/consulhttp"
)

// This file has "consul snapshot restore -only" (docs/guides/backup.md). The command handles signals, which fake time does not
// permit, so the step calls the package that plans and writes for it.

// partialRestore is the flags of the command.
type partialRestore struct {
	only         string
	prune, force bool
}

// covers reports whether the command may take an object of its kind back to the backup, whatever was written.
func (p partialRestore) covers(e *entry) bool {
	if e.settled.value == "" {
		return p.prune
	}
	return e.kind.scope != tokens || p.force
}

// restorePart brings back one kind of object from the last backup.
func (w *world) restorePart() {
	kinds := slices.DeleteFunc(objectKinds(), func(k *objectKind) bool { return k.part == "" })
	p := partialRestore{pick(w.random, kinds).part, w.random.IntN(2) == 0, w.random.IntN(2) == 0}
	m := w.anyRunning(w.anyDatacenter())
	var due []*entry // a promotion may drop the command's writes of global objects, so these are local ones
	w.change(func() {
		for _, e := range w.ledger.entries {
			if e.kind.part != p.only || (e.kind.scope == local && e.dc != m.DC) {
				continue
			}
			if e.mayRevert = true; !p.covers(e) {
				continue
			}
			e.mayGoBack = true
			if e.kind.scope == local && e.acknowledged {
				due = append(due, e)
			}
		}
	})
	if p.only == "dns-zones" { // the command is forwarded to the primary, whose serial jumps (docs/reference/zones.md)
		w.change(func() { w.serials.jumped[w.primary] = true })
	}
	backup := w.backups[m.DC]
	w.commands.Go(func() {
		err := w.attempt(w.t.Context(), "restore -only="+p.only, m, fmt.Sprintf("%+v", p), func(ctx context.Context) error {
			return p.run(ctx, agentTransport{w, m}, backup)
		})
		w.change(func() {
			for _, e := range due {
				e.wentBack = e.wentBack || err == nil
			}
		})
	})
}

// run returns an error unless the command would end with exit code 0.
func (p partialRestore) run(ctx context.Context, t agentTransport, backup []byte) (err error) {
	client := &consulhttp.Client{URL: "http://127.0.0.1", Token: mayAll.secret(), Transport: t}
	r := clustercopy.Restore{To: &clustercopy.Cluster{Client: client, Name: "cluster", Timeout: commandLimit}, Prune: p.prune, Force: p.force}
	allKeys := func(string) bool { return true }
	if r.Saved, err = clustercopy.ReadArchive(bytes.NewReader(backup), allKeys); err != nil {
		return err
	}
	clustercopy.AwaitReplica(ctx, r.To, p.only)
	present, err := t.w.operate(ctx, t.m, http.MethodGet, snapshotPath, nil)
	if err != nil {
		return err
	}
	if r.Present, err = clustercopy.ReadArchive(bytes.NewReader(present), allKeys); err != nil {
		return err
	}
	kinds := clustercopy.RestoreKinds()
	plan, err := r.Compare(ctx, kinds[slices.IndexFunc(kinds, func(k clustercopy.Kind) bool { return k.Name == p.only })])
	if err != nil {
		return err
	}
	err = plan.Apply(ctx, r.To, p.prune, func(int) {})
	for _, c := range plan.Changes {
		if err == nil && (c.Err != nil || c.Action == clustercopy.Blocked) {
			err = errors.Join(fmt.Errorf("%s is blocked: %s", c.Name, c.Detail), c.Err)
		}
	}
	return err
}

// agentTransport takes the requests of a command to the agent of a machine.
type agentTransport struct {
	w *world
	m *machine
}

// RoundTrip implements http.RoundTripper.
func (t agentTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	agent := t.w.running(t.m)
	if agent == nil {
		return nil, net.ErrClosed
	}
	reply := request(r.Context(), agent, r.Header.Get("X-Consul-Token"), r.Method, r.URL.RequestURI(), body)
	if agent.crashed.Load() {
		return nil, net.ErrClosed
	}
	return reply.Result(), nil
}
