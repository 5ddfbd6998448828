package judge

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"consul.internal/test/judge/model"
	"consul.internal/test/lab"
)

// This file puts one of three servers back to any earlier image of its machine (G5, docs/internals/old-disks.md).

// image is a copy of a server's data directory and identity.
type image struct {
	of    *machine
	dir   string
	at    time.Duration
	alone bool // the server was the only voter, so it can lead a second history

	disks, rotations int // those of the machine and the world at that time
}

// keepsImages reports whether the plan has a use for images.
func (w *world) keepsImages() bool {
	return slices.ContainsFunc(w.opts.Plan.Rounds, func(r Round) bool {
		return slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Kind == minorityPutBack })
	})
}

// imagedDirs returns the directories of a machine that an image contains.
func (w *world) imagedDirs(m *machine) []string {
	if w.layout.Enrolled {
		return []string{w.dataDir(m), w.identityDir(m)}
	}
	return []string{w.dataDir(m)}
}

// takeImages copies the disks of the running servers of a datacenter. That happens before each round, and before a server is added.
//
// An agent that gets an image's data cannot know of later zones, so each image must contain the private zone of the outside askers.
func (w *world) takeImages(dc model.Datacenter) {
	if w.layout.Servers[dc] == 1 || !w.keepsImages() {
		return
	}
	w.forwardPrivateZone()
	time.Sleep(time.Second) // the secondary datacenters copy it
	synctest.Wait()
	for _, m := range w.servers(dc) {
		if w.running(m) == nil {
			continue
		}
		if _, z := m.agent.Store.State().Zone(nil, privateZone); z == nil && w.copied(dc, zones) {
			continue
		}
		w.imagesTaken++
		dir := filepath.Join(w.dir, fmt.Sprint("image-", w.imagesTaken))
		for _, from := range w.imagedDirs(m) {
			w.onDisk(lab.CopyDisk(from, filepath.Join(dir, filepath.Base(from))))
		}
		w.images = append(w.images, image{m, dir, w.now(), m.votesAlone(), m.disks, w.rotations})
	}
}

// usableImages returns the images of a datacenter's present servers. It leaves out those from before "consul keyring" has replaced the
// gossip key, because the operator would have to edit that server's files (docs/guides/recovery.md).
func (w *world) usableImages(dc model.Datacenter) []image {
	return slices.DeleteFunc(slices.Clone(w.images), func(i image) bool {
		return i.of.DC != dc || i.of.spare.Load() || i.disks != i.of.disks || i.rotations != w.rotations
	})
}

// anyImage returns an image of the focus. In two thirds of the cases, its server was the only voter. If the datacenter has no such
// image, anyImage first shrinks it to one server and lets it grow again.
func (w *world) anyImage() (i image, found bool) {
	usable := func() []image { return w.usableImages(w.focus) }
	if w.random.IntN(3) > 0 {
		usable = func() []image {
			return slices.DeleteFunc(w.usableImages(w.focus), func(i image) bool { return !i.alone })
		}
		if len(usable()) == 0 {
			w.grow()
			w.await(w.allVote)
		}
	}
	if len(usable()) == 0 {
		return i, false
	}
	return pick(w.random, usable()), true
}

// putMinorityBack starts one of three servers from an image. In three quarters of the cases the other two are off at that time, so
// that a former only voter leads a second history. The history of the majority must stay, and the other one must be saved.
func (w *world) putMinorityBack() {
	w.commands.Wait()
	w.focus = w.anyLarge()
	img, found := w.anyImage()
	if !found {
		return
	}
	old := img.of
	intact := slices.DeleteFunc(w.shuffledServers(), func(m *machine) bool { return m == old })
	first, second := w.newMark("first", intact[0]), w.newMark("second", old)
	w.must(old, http.MethodPut, registerPath, first.registration())
	w.closeLedger() // a second history may drop the writes that it acknowledges

	boot := w.take("server killed", []*machine{old}, func(m *machine) { w.kill(m, false) }, func(*machine) { w.startFromImage(img) })
	w.await(func() error { // otherwise the old server and a lagging one would be a majority without some write
		if !w.peersCatchUp(old) {
			return fmt.Errorf("%v lack entries that were committed with %s", intact, old)
		}
		return nil
	})
	var ends []undo
	if w.random.IntN(4) > 0 {
		for _, m := range intact {
			ends = append(ends, w.killed("server", m))
		}
	}
	w.sleep(0, 5)
	var p *permit
	if img.alone { // no other image can lead a second history
		p = w.permitAlarms(old.DC)
		p.mayGiveWay(old)
	}
	boot()
	var acknowledged bool
	if len(ends) > 0 {
		w.sleep(0, pick(w.random, []time.Duration{3, 25}))
		if img.alone {
			_, err := w.order(w.t.Context(), "write to a second history", old, put(mayAll, registerPath, second.registration()))
			acknowledged = err == nil
		}
	}
	for _, end := range ends {
		w.sleep(0, pick(w.random, []time.Duration{1, 12}))
		end()
	}

	deadline := w.now() + recoveryLimit
	w.by(G5, deadline, first.isAtAllServers)
	old.forked.Store(false)
	w.by(G11, deadline, func() error { return w.takesWrites(old) })
	w.by(Return, w.now()+followLimit, first.isInAllAnswers)
	if img.alone {
		w.collectHistory(old, second, acknowledged)
		p.end()
	}
	w.confirmRollback()
	first.remove()
	w.change(func() { w.ledger.open = true })
}

// startFromImage replaces the disk of a stopped server, and starts it.
func (w *world) startFromImage(i image) {
	m := i.of
	m.closing.Wait()
	kind := "server put back to an image"
	if i.alone {
		kind += " of the only voter"
	}
	w.begin(kind, fmt.Sprintf("%s, as it was at %s", m, model.Clock(i.at)), nil)
	w.rescueReports(m)
	for _, dir := range w.imagedDirs(m) {
		w.onDisk(os.RemoveAll(dir))
		w.onDisk(lab.CopyDisk(filepath.Join(i.dir, filepath.Base(dir)), dir))
	}
	m.forked.Store(true)
	w.change(func() { m.resets++ })
	w.start(m)
}

// confirmRollback ends the report that a second history makes when it meets a client agent with a later gossip key.
func (w *world) confirmRollback() {
	if !w.layout.Enrolled {
		return
	}
	for _, m := range w.servers(w.focus) {
		if r := w.enrolmentStatus(m).Rollback; r.IsOpen() {
			w.removeIfKnown("confirm", m, put(mayEnrol, "/v1/agent/enrolment/confirm", object{"Code": r.Code()}))
		}
	}
}
