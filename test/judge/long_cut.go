package judge

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"consul.internal/test/judge/model"
)

const (
	// afterExpiry exceeds the time after its start at which a server first drops the failed servers of other datacenters.
	afterExpiry = 6*time.Minute + 30*time.Second
	// slowRedial is how often a server dials those that have been failed for days (docs/reference/federation.md).
	slowRedial = time.Minute
)

// cutForWeeks cuts a datacenter off for longer than gossip remembers failed members. The weeks pass while all machines are off.
// Each server must then still answer for the other side (G3), and the sides must meet again without an operator.
func (w *world) cutForWeeks() {
	w.commands.Wait()
	w.by(Return, w.now()+followLimit, w.allHaveReturned) // each agent has learned the names
	dc := w.anyDatacenter()
	end := w.cutOff("datacenter cut off", w.apart(w.all(dc)))
	w.sleep(20, 25)
	w.powerOff(nil, 4, 30)
	w.paused.Store(true)
	time.Sleep(afterExpiry)
	w.paused.Store(false)
	for _, m := range w.where(func(m *machine) bool { return m.Server }) {
		for other := range w.layout.datacenters() {
			if (m.DC == dc) == (other == dc) {
				continue
			}
			if err := remembers(m, w.servers(other)[0]); err != nil {
				w.abort(G3, "%v", err)
			}
		}
	}
	end()
	w.by(Return, w.now()+slowRedial+followLimit, w.allHaveReturned)
}

// remembers returns an error unless an agent gives a stale answer with the address of a machine in another datacenter.
func remembers(m, remote *machine) error {
	a := model.Answer{Name: &model.Name{Text: remote.node + ".node." + remote.DC.String() + ".consul."}}
	if err := dig(m.agent, &a); err != nil || !a.Stale || !slices.Contains(a.Addrs, *remote.nic.Load()) {
		return errors.Join(fmt.Errorf("%s answers %s with %v, want its last known address", m, a.Name.Text, &a), err)
	}
	return nil
}
