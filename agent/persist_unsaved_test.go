package agent

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/condition"
	"consul.internal/model/definition"
)

func TestWithdrawalsNeedNoDisk(t *testing.T) {
	for _, disk := range []string{"full", "frozen"} {
		t.Run(disk, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, cfg, repaired := newServers(), persistent(t), make(chan struct{})
				l := open(t, s, cfg)
				l.service(`{"Name":"web","Check":{"TTL":"1h","Status":"passing"}}`)
				l.service(`{"Name":"db"}`)
				time.Sleep(time.Minute)
				synctest.Wait()
				l.reg.files.queue.write = func(files map[string][]byte) error {
					if disk == "frozen" {
						<-repaired
					}
					select {
					case <-repaired:
						return writeFiles(files)
					default:
						return syscall.ENOSPC
					}
				}
				go func() { _ = l.Reload(&cfg.Set) }() // must not keep the lock while it waits for the disk
				for i, err := range []error{
					l.EnableNodeMaintenance(t.Context(), "", ""),
					l.EnableNodeMaintenance(t.Context(), "", ""),
					l.DeregisterService(t.Context(), "db"),
					l.UpdateTTL(t.Context(), "service:web", catalog.Critical, ""),
				} {
					if !errors.Is(err, errUnsaved) {
						t.Errorf("request %d returned %v, want %q", i, err, errUnsaved)
					}
				}
				if disk == "full" {
					if err := l.RegisterService(t.Context(), &definition.Service{Name: "new"}, RegisterOptions{}); err == nil {
						t.Error("a registration has succeeded")
					}
				}
				if time.Sleep(time.Second); !l.reports(condition.RegistrationsUnsaved) {
					t.Errorf("got %v, want the unsaved changes", l.Conditions())
				}
				want(t, "catalog", s.holds(), "service web", "check _node_maintenance=critical", "check service:web=critical")
				if !l.HasUnsavedMaintenance() {
					t.Error("the maintenance counts as saved")
				}

				close(repaired)
				time.Sleep(time.Minute)
				if l.HasUnsavedMaintenance() || len(l.Conditions()) > 0 {
					t.Errorf("after the repair, changes are unsaved: %v", l.Conditions())
				}
				crashed := open(t, newServers(), cfg)
				want(t, "after a crash", crashed.states(), "_node_maintenance=critical", "service:web=critical")
				if got := crashed.Services(); len(got) != 1 {
					t.Errorf("after a crash: got the services %v, want web", got)
				}
			})
		})
	}
}

// TestRequestKeepsItsFilesWhenAGroupStarts starts an earlier request's group while a later request adds its files.
func TestRequestKeepsItsFilesWhenAGroupStarts(t *testing.T) {
	q := newFileQueue()
	q.write = func(map[string][]byte) error { return syscall.ENOSPC }
	q.put("earlier", []byte("x"))
	earlier := q.group()
	q.put("maintenance", []byte("x"))
	_ = earlier.wait() // fails like all writes
	q.insist()
	if err := q.group().wait(); err == nil || !q.lacks("maintenance") {
		t.Errorf("the later request got %v, and its file is retried: %t; want the error and a retry", err, q.lacks("maintenance"))
	}
	q.close()
}
