package server_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/generic"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
	"consul.internal/server"
	"consul.internal/server/backend"
	"consul.internal/test/notes"
	"consul.internal/test/servertest"
)

// openWithNotes opens the primary datacenter, or a secondary of the given one.
func openWithNotes(t *testing.T, primary rpc.Caller) *server.Server {
	s, _ := servertest.OpenAs(t, true, time.Minute, func(c *backend.Config, d *server.Deps) {
		c.Kinds = notes.Kinds()
		if primary != nil {
			c.Datacenter, c.PrimaryDatacenter, d.Remote = "dc2", "dc1", primary
		}
	})
	return s
}

func note(name, text string) *rpc.ObjectApplyRequest {
	return &rpc.ObjectApplyRequest{Kind: "test-notes", Name: name, Value: fmt.Appendf(nil, `{"Text": %q}`, text)}
}

func TestObjectsInSecondary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		primary := openWithNotes(t, nil)
		for i := range 20 {
			servertest.Do(t, primary, rpc.ObjectApply, note("a", fmt.Sprint(i)))
		}
		s, list := openWithNotes(t, primary), &rpc.ObjectListRequest{Kind: "test-notes"}
		servertest.Denied(t, s, rpc.ObjectList, list, fault.Conflict, "has not copied")
		servertest.Background(t, s.Replicator.Replicate)
		time.Sleep(5 * time.Second)
		in := note("a", "new")
		in.CAS = &servertest.Do(t, s, rpc.ObjectList, list).Objects[0].ModifyIndex
		for _, want := range []bool{true, false} {
			if got := servertest.Do(t, s, rpc.ObjectApply, in).Done; got != want {
				t.Errorf("a write with the copy's index is done: %t, want %t", got, want)
			}
		}
		servertest.Denied(t, s, rpc.ObjectApply, &rpc.ObjectApplyRequest{Kind: "test-notes", Name: "A", Delete: true}, fault.Invalid, "lower-case")
	})
}

func TestParallelWritesKeepLimit(t *testing.T) {
	const room = generic.MaxBytes / generic.MaxValue
	s, text := openWithNotes(t, nil), strings.Repeat("x", generic.MaxValue-len(`0000{"Text":""}`))
	var wg sync.WaitGroup
	for i := range room + 100 {
		wg.Go(func() { _, _ = rpc.Call(t.Context(), s, rpc.ObjectApply, note(fmt.Sprintf("%04d", i), text)) }) // the count shows the outcomes
	}
	wg.Wait()
	if _, all := s.Store.State().Objects(nil, "test-notes"); len(all) != room {
		t.Errorf("%d objects are stored, want %d", len(all), room)
	}
}
