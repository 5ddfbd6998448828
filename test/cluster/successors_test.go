//go:build linux

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"consul.internal/test/harness"
	"consul.internal/test/rig"
)

// successorLab is a cluster with the key "early", whose client agent c1 has the service web.
type successorLab struct {
	recoveryLab
	c1          *agent
	clockError  time.Duration // of c1
	isOldClient bool
}

// TestSuccessors takes a client agent through the recoveries and moves that it must follow. It runs the present release with a right
// clock, with one that is a day ahead or behind, and the former release.
func TestSuccessors(t *testing.T) {
	need(t)
	harness.NotInCI(t, "takes five minutes; test/scenario/membership has the cases in fake time")
	for mode, l := range map[string]successorLab{
		"present": {}, "a day ahead": {clockError: 24 * time.Hour}, "a day behind": {clockError: -24 * time.Hour}, "former": {isOldClient: true},
	} {
		for _, tt := range []struct {
			name    string
			servers int
			run     func(successorLab)
		}{
			{"restore elsewhere", 1, successorLab.restoreElsewhere},
			{"restore by command", 1, successorLab.restoreByCommand},
			{"restore in place", 3, successorLab.restoreInPlace},
			{"wiped server", 1, successorLab.wipedServer},
			{"replaced servers", 3, successorLab.replacedServers},
			{"changed roles", 3, successorLab.changedRoles},
			{"planned move", 1, successorLab.plannedMove},
			{"move after a leave", 1, successorLab.moveAfterLeave},
			{"repointed after a loss", 1, successorLab.repointedAfterLoss},
			{"older neighbour", 1, successorLab.olderNeighbour},
		} {
			if l.isOldClient && tt.name == "older neighbour" { // a stated limit of G6
				continue
			}
			t.Run(mode+"/"+tt.name, func(t *testing.T) {
				if l.isOldClient && *former == "" {
					t.Skip("needs the binary of the former release: make test-cluster FORMER=/path/to/consul")
				}
				l := l
				l.lab = newLab(t, shape{servers: tt.servers, clients: 1, expectAll: true})
				t.Parallel()
				l.c1 = l.clients[0]
				l.c1.args = append(l.c1.args, `-hcl=service { name = "web" }`)
				if l.isOldClient {
					l.c1.wrap = func(args ...string) []string { return append([]string{*former}, args[1:]...) }
				}
				startAll(l.servers...)
				l.startClient()
				l.awaitFormed()
				l.store(l.c1, "early")
				l.wantUsing(l.servers[0], "early")
				tt.run(l)
			})
		}
	}
}

func (l successorLab) startClient() {
	l.c1.start()
	if l.clockError == 0 {
		return
	}
	l.eventually("the start of c1", func(ctx context.Context) error { return l.c1.get(ctx, "/v1/agent/self", new(struct{})) })
	if err := l.c1.process().ShiftClock(l.clockError); errors.Is(err, rig.ErrNoClock) {
		l.t.Skip(err)
	} else {
		harness.Must(l.t, err)
	}
}

// wantUsing waits until c1 reads a key and writes through a server's cluster, which gives out its service.
func (l successorLab) wantUsing(server *agent, key string) {
	l.t.Helper()
	mark := fmt.Sprint("/v1/kv/mark", l.rand.Uint64())
	l.eventually("c1 uses "+server.name, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*quickTimeout)
		defer cancel()
		return errors.Join(l.c1.get(ctx, "/v1/kv/"+key+"?raw", new(string)), l.c1.put(ctx, mark, "x"),
			server.get(ctx, mark+"?raw", new(string)), server.answers(ctx, "web.service.consul.", l.c1.host.Addr().String()))
	})
}

func (l successorLab) backup() string {
	file := filepath.Join(l.rig.Dir(), "saved.snap")
	l.servers[0].command(harness.Binary(l.t), "snapshot", "save", file)
	return file
}

// found starts a cluster of one new server, which has the key "other".
func (l successorLab) found(args ...string) *agent {
	a := l.add("new", true, 0)
	a.args = append(args, "-bootstrap-expect=1")
	a.start()
	l.store(a, "other")
	return a
}

func (l successorLab) wipe(agents ...*agent) {
	for _, a := range agents {
		a.kill()
		harness.Must(l.t, os.RemoveAll(a.dir))
	}
}

func (l successorLab) repoint(to *agent) {
	l.c1.args = slices.DeleteFunc(l.c1.args, func(arg string) bool { return strings.HasPrefix(arg, "-retry-join=") })
	l.c1.args = append(l.c1.args, "-retry-join="+to.host.Addr().String())
	l.startClient()
}

func (l successorLab) restoreElsewhere() {
	file := l.backup()
	l.servers[0].kill()
	l.wantUsing(l.found("-restore="+file), "early")
}

func (l successorLab) restoreByCommand() {
	file := l.backup()
	a := l.found()
	l.servers[0].kill()
	a.command(harness.Binary(l.t), "snapshot", "restore", "-backup="+file+".backup", file)
	l.wantUsing(a, "early")
}

func (l successorLab) restoreInPlace() {
	first := l.servers[0]
	first.args = append(first.args, "-restore="+l.backup())
	l.wipe(l.servers...)
	startAll(l.servers...)
	l.wantUsing(first, "early")
}

func (l successorLab) wipedServer() {
	l.wipe(l.servers[0])
	l.servers[0].start()
	l.store(l.servers[0], "other")
	l.wantUsing(l.servers[0], "other")
}

func (l successorLab) replacedServers() {
	for _, a := range l.servers {
		l.wipe(a)
		a.start()
		l.settle()
	}
	l.wantUsing(l.servers[0], "early")
}

func (l successorLab) changedRoles() {
	a := l.servers[2]
	a.end(syscall.SIGTERM)
	a.server, a.args = false, []string{"-retry-join=s1"}
	a.start()
	l.store(a, "as-client")
	a.end(syscall.SIGTERM)
	a.server = true
	a.start()
	l.settle()
	l.wantUsing(a, "as-client")
}

func (l successorLab) plannedMove() {
	old, a := l.servers[0], l.found("-restore="+l.backup())
	pause(l.ctx, watchTime)
	process := old.expectExit()
	old.command(harness.Binary(l.t), "leave")
	<-process.Done()
	a.command(harness.Binary(l.t), "join", l.c1.host.Addr().String())
	l.wantUsing(a, "other")
}

func (l successorLab) moveAfterLeave() {
	a := l.found()
	l.c1.end(syscall.SIGTERM)
	l.repoint(a)
	l.wantUsing(a, "other")
}

func (l successorLab) repointedAfterLoss() {
	a := l.found()
	pause(l.ctx, watchTime)
	killAll(l.servers[0], l.c1)
	l.repoint(a)
	l.wantUsing(a, "other")
}

// olderNeighbour is the control: a cluster that keeps calling on c1 does not get it during a reboot of the server.
func (l successorLab) olderNeighbour() {
	l.found("-retry-join=" + l.c1.host.Addr().String())
	pause(l.ctx, watchTime)
	l.servers[0].kill()
	l.eventually("c1 reports the neighbour", func(ctx context.Context) error {
		if out, _ := l.c1.cli(ctx, "status"); !strings.Contains(out, "does not follow new") {
			return fmt.Errorf("its status is %q", out)
		}
		return nil
	})
	l.servers[0].start()
	l.wantUsing(l.servers[0], "early")
}
