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

// This file has the faults of disks, and the backups that repair them.

const snapshotPath = "/v1/snapshot"

// restoreGrace is how long agents keep the names that a restored cluster lacks (docs/concepts/outages.md).
const restoreGrace = 10 * time.Second

// onDisk ends the run if an operation on the machines' files has failed.
func (w *world) onDisk(err error) {
	if err != nil {
		w.abort(Simulation, "could not change a disk: %v", err)
	}
}

// crashed silences a machine, and keeps its disk as it is at that instant. The agent returns before its program does.
func (w *world) crashed(m *machine) undo {
	var disk lab.Image
	crash := func(m *machine) {
		synctest.Wait()
		m.agent.crashed.Store(true)
		var err error
		disk, err = lab.TakeImage(w.imagedDirs(m)...)
		w.onDisk(err)
		w.kill(m, true)
		w.change(func() { m.programDown = true })
	}
	boot := func(m *machine) {
		m.closing.Wait()
		w.onDisk(disk.PutBack())
		m.host.Down() // the new kernel resets the old connections
		w.start(m)
		if !m.Server {
			time.Sleep(model.CheckTTL)
		}
		w.change(func() { m.programDown = false })
	}
	return w.take("machine crashed", []*machine{m}, crash, boot)
}

// weaken returns one of three servers that may lose its data, or nil. G5 and G11 need a majority that has kept its data, so
// a round has only one such server, and none in a datacenter that the operator shrinks.
func (w *world) weaken() *machine {
	m := pick(w.random, w.servers(w.anyLarge()))
	if m.busy || w.weakened[m.DC] || w.removed[m.DC] > 0 {
		return nil
	}
	w.weakened[m.DC] = true
	return m
}

// allVote returns an error while a server has no vote. Until then the loss of another one would take the majority that G11 needs.
func (w *world) allVote() error {
	for _, m := range w.where(func(m *machine) bool { return m.Server }) {
		if !slices.Contains(m.voters(), m.id()) {
			return fmt.Errorf("%s has no vote", m)
		}
	}
	return nil
}

// mayRemove reports whether the operator may take an agent out of its datacenter, and notes that.
func (w *world) mayRemove(m *machine) bool {
	if m.Server && w.weakened[m.DC] {
		return false
	}
	if m.Server {
		w.removed[m.DC]++
	}
	return true
}

// wipe kills an agent and empties its data directory.
func (w *world) wipe(m *machine) {
	w.kill(m, false)
	w.erase(m)
}

func (w *world) erase(m *machine) {
	m.closing.Wait()
	w.rescueReports(m)
	w.onDisk(os.RemoveAll(w.dataDir(m)))
	w.change(func() {
		m.resets++
		m.disks++
	})
}

// replaced replaces one of three servers by an empty one.
func (w *world) replaced() undo {
	m := w.weaken()
	if m == nil {
		return nil
	}
	return w.take("server replaced", []*machine{m}, func(m *machine) { w.kill(m, false) }, func(m *machine) {
		w.erase(m)
		w.start(m)
	})
}

// replaceWithoutToken replaces one of three servers by an empty one, which gets its DNS token late.
func (w *world) replaceWithoutToken() {
	m := w.weaken()
	w.begin("server replaced, without a DNS token", m.Name, nil)
	w.wipe(m)
	w.setToken(m, "")
	w.start(m)
	w.sleep(8, 14)
	w.setToken(m, sharedToken)
}

// damaged overwrites a part of the raft log of one of three servers while it is down.
func (w *world) damaged() undo {
	m := w.weaken()
	if m == nil {
		return nil
	}
	return w.take("server's log damaged", []*machine{m}, func(m *machine) { w.kill(m, false) }, func(m *machine) {
		m.closing.Wait()
		segments, _ := filepath.Glob(filepath.Join(w.dataDir(m), "raft", "wal", "*.wal")) // the pattern is valid
		for _, path := range segments {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			w.onDisk(err)
			_, err = f.WriteAt([]byte("damaged"), 100)
			w.onDisk(err)
			w.onDisk(f.Close())
		}
		w.change(func() { m.resets++ })
		w.start(m)
	})
}

// putOneBack copies the disk of one of three servers. The undo starts the server from that copy.
//
// The server then votes as if it had never seen the later writes. The operator therefore empties its disk instead, unless both
// other servers have them (docs/guides/recovery.md, "After a disk was put back").
func (w *world) putOneBack() undo {
	m := w.weaken()
	if m == nil {
		return nil
	}
	save := func(m *machine) {
		synctest.Wait()
		w.onDisk(lab.CopyDisk(w.dataDir(m), w.dataDir(m)+".earlier"))
	}
	return w.take("server's disk copied", []*machine{m}, save, func(m *machine) {
		w.kill(m, false)
		m.closing.Wait()
		if w.peersCatchUp(m) {
			w.begin("server's disk put back", m.Name, nil)
			w.rescueReports(m)
			w.useEarlierDisk(m)
			w.change(func() { m.resets++ })
		} else {
			w.onDisk(os.RemoveAll(w.dataDir(m) + ".earlier"))
			w.erase(m)
		}
		w.start(m)
	})
}

// peersCatchUp reports whether the other servers soon have all that was committed until a server was killed.
func (w *world) peersCatchUp(m *machine) bool {
	time.Sleep(10 * lanDelay) // its last acknowledgements have arrived
	w.mu.Lock()
	index := w.truth[m.DC].index
	w.mu.Unlock()
	lags := func(s *machine) bool {
		agent := w.running(s)
		return s != m && (agent == nil || agent.Store.Index() < index)
	}
	for range 30 {
		if !slices.ContainsFunc(w.servers(m.DC), lags) {
			return true
		}
		time.Sleep(100 * time.Millisecond)
	}
	return false
}

func (w *world) useEarlierDisk(m *machine) {
	w.onDisk(os.RemoveAll(w.dataDir(m)))
	w.onDisk(os.Rename(w.dataDir(m)+".earlier", w.dataDir(m)))
}

// backUp saves a snapshot of each datacenter, and images of the servers.
func (w *world) backUp() {
	for dc := range w.layout.datacenters() {
		w.takeImages(dc)
	}
	for dc := range w.layout.datacenters() {
		w.backups[dc] = w.must(w.servers(dc)[0], http.MethodGet, snapshotPath, nil)
		w.change(func() { w.truth[dc].backup, w.truth[dc].steeringBackup = w.truth[dc].catalog, w.truth[dc].steering })
	}
}

// destroy stops all servers of a datacenter, some seconds after a cut in half of the cases. lose then takes each disk away.
func (w *world) destroy(dc model.Datacenter, lose func(*machine)) {
	w.sleep(2, 5) // for writes that the backup lacks
	if several(w.layout) && w.random.IntN(2) == 0 {
		defer w.cutOff("datacenter cut off", w.apart(w.all(dc)))()
		w.sleep(1, 3)
	}
	w.begin("all disks of the servers lost", dc.String(), nil)
	w.wipeServers(dc, lose)
	w.noteLoss(dc)
}

func (w *world) wipeServers(dc model.Datacenter, lose func(*machine)) {
	w.stopServers(dc)
	for _, m := range w.servers(dc) {
		lose(m)
	}
}

// stopServers kills all servers of a datacenter, whose next state will not follow from the present one.
func (w *world) stopServers(dc model.Datacenter) {
	for _, m := range w.servers(dc) {
		w.kill(m, false)
	}
	for _, m := range w.servers(dc) {
		m.closing.Wait()
		w.change(func() { m.resets++ })
	}
	w.change(func() {
		w.truth[dc].cluster++
		w.truth[dc].index, w.truth[dc].epoch = 0, 0
		w.rebuilding[dc] = true
	})
}

// startFromBackup forms a new cluster from the last backup, and waits until the agents have taken its names.
func (w *world) startFromBackup(dc model.Datacenter) {
	w.placeBackup(w.servers(dc)[0])
	for _, m := range w.servers(dc) {
		w.start(m)
	}
	w.awaitRestore(dc)
}

// placeBackup lets the next start of a server restore the last backup.
func (w *world) placeBackup(m *machine) {
	w.note("REPAIR  %s starts from its backup", m.DC)
	w.noteJump(m.DC)
	m.restore = w.saveBackup(m.DC)
}

func (w *world) saveBackup(dc model.Datacenter) (path string) {
	path = filepath.Join(w.dir, dc.String()+".snap")
	w.onDisk(os.WriteFile(path, w.backups[dc], 0o600))
	return path
}

func (w *world) awaitRestore(dc model.Datacenter) {
	first := w.servers(dc)[0]
	w.must(first, http.MethodGet, "/v1/catalog/nodes?consistent", nil)
	time.Sleep(restoreGrace)
	if w.layout.TLS && !several(w.layout) {
		time.Sleep(restoreGrace) // it waits 20 s for sites that may dial it (docs/concepts/outages.md)
	}
	if w.linked(first) {
		w.awaitSite(dc)
	}
	w.change(func() { w.rebuilding[dc], w.empty[dc] = false, false })
}

// awaitSite waits until a restored site is in the WAN pool. Its servers have new addresses, so they enter only when the pool lists
// the former ones as failed (docs/reference/federation.md, "Replaced servers"). That needs no command (docs/guides/federation.md, "Two clusters with one
// name"), but in half of the cases the operator follows a status that suggests one.
func (w *world) awaitSite(dc model.Datacenter) {
	if w.random.IntN(2) == 0 {
		for other := range w.layout.datacenters() {
			if other != dc && w.status(other).mentions("a second cluster is named "+dc.String()) {
				w.insist("accept", w.servers(other)[0], put(mayOperate, acceptPath+dc.String(), nil))
			}
		}
	}
	w.by(Addresses, w.now()+2*followLimit, w.poolHasServers)
	w.note("        %s is in the WAN pool", dc)
	time.Sleep(restoreGrace) // the other datacenters have only now met the restored cluster
}

// rebuild destroys all servers of a datacenter, and forms a new cluster from the last backup.
func (w *world) rebuild() {
	dc := pick(w.random, []model.Datacenter{w.primary, w.anyDatacenter()})
	w.destroy(dc, w.erase)
	w.sleep(8, 14)
	w.startFromBackup(dc)
}

// putBack starts all servers of a datacenter from copies of their disks that are some seconds old. The operator then saves a snapshot
// there and restores it, before anybody writes (docs/guides/recovery.md).
func (w *world) putBack() {
	dc := w.anyDatacenter()
	servers := w.servers(dc)
	synctest.Wait()
	for _, m := range servers {
		w.onDisk(lab.CopyDisk(w.dataDir(m), w.dataDir(m)+".earlier"))
	}
	w.change(func() { w.truth[dc].backup, w.truth[dc].steeringBackup = w.truth[dc].catalog, w.truth[dc].steering })
	w.sleep(3, 6)
	w.begin("all disks of the servers put back", dc.String(), nil)
	w.stopServers(dc)
	w.noteLoss(dc)
	w.closeLedger()
	for _, m := range servers {
		w.useEarlierDisk(m)
		w.start(m)
	}
	w.sleep(3, 10)
	w.insist("restore", servers[0], put(mayAll, snapshotPath, w.must(servers[0], http.MethodGet, snapshotPath, nil)))
	time.Sleep(restoreGrace)
	w.change(func() { w.rebuilding[dc] = false })
}
