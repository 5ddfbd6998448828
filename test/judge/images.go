package judge

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"consul.internal/internal/snapfile"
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
		dir := filepath.Join(w.dir, fmt.Sprint("image-", len(w.images)))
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
	old.fromImage.Store(false)
	w.by(G11, deadline, func() error { return w.takesWrites(old) })
	w.by(Return, w.now()+followLimit, first.isInAllAnswers)
	if img.alone { // haveOneHistory checks that no other image has led to a report
		w.collectHistory(old, second, acknowledged)
	}
	w.confirmRollback()
	w.must(old, http.MethodPut, "/v1/catalog/deregister", object{"Node": first.node})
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
	m.fromImage.Store(true)
	w.change(func() { m.resets++ })
	w.start(m)
}

const registerPath = "/v1/catalog/register"

// mark is an external node that tells two histories apart. Both give it the same name, and the address of one of their servers.
type mark struct {
	*world
	node, history string
	server        *machine
}

func (w *world) newMark(history string, server *machine) mark {
	return mark{w, fmt.Sprint("mark", w.rounds), fmt.Sprintf("the %s history of round %d", history, w.rounds), server}
}

func (k mark) registration() object {
	return object{"Node": k.node, "Address": k.server.ip, "NodeMeta": object{"history": k.history}}
}

// isAtAllServers returns an error unless each server of the datacenter has applied the mark.
func (k mark) isAtAllServers() error {
	for _, m := range k.servers(k.server.DC) {
		if _, nodes := m.agent.Store.State().Inventory(nil).Nodes(k.node); len(nodes) != 1 || nodes[0].Address != k.server.ip {
			return fmt.Errorf("%s lacks the node %s at %s, which was acknowledged before one of three servers was put back", m, k.node, k.server.ip)
		}
	}
	return nil
}

// isInAllAnswers returns an error unless each agent with a valid DNS token gives the mark as its current answer.
func (k mark) isInAllAnswers() error {
	for _, m := range k.active() {
		if err := resolves(m, k.node+".node."+k.server.DC.String(), k.server); err != nil && k.isToken(m.token) {
			return err
		}
	}
	return nil
}

// collectHistory checks the limit of G5: a server saves and reports the history that it drops. The operator then moves the file away.
func (w *world) collectHistory(m *machine, dropped mark, acknowledged bool) {
	var saved bool
	for _, r := range m.agent.Store.Forks().Reports(w.t.Context()) {
		if r.Node != m.node {
			continue
		}
		for _, path := range r.Saved {
			w.count(&w.counts.Rare, rareGaveWay)
			saved = saved || bytes.Contains(w.readSnapshot(path), []byte(dropped.history))
			w.onDisk(os.Remove(path))
		}
	}
	if acknowledged && !saved {
		w.abort(G5, "%s has dropped a write that it had acknowledged, and reports no file that contains it", m)
	}
}

// readSnapshot returns the encoded state in a snapshot file.
func (w *world) readSnapshot(path string) (state []byte) {
	archive, err := os.ReadFile(path)
	w.onDisk(err)
	_, err = snapfile.Stream(bytes.NewReader(archive), func(r io.Reader) (err error) {
		state, err = io.ReadAll(r)
		return err
	})
	if err != nil {
		w.abort(G5, "the saved history %s is no valid snapshot: %v", filepath.Base(path), err)
	}
	return state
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
