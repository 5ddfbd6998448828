package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"consul.internal/model/dnszone"
	"consul.internal/store/state"
	"consul.internal/test/judge/model"
)

// serials watches the versions of ledgerZone. The mutex of the world guards it.
type serials struct {
	last [model.Datacenters]*dnszone.Zone
	seen map[uint32]version
	// highest is the serial of a secondary name server that asks every datacenter all the time.
	highest uint32
	reused  map[uint32]error          // the serials that have had two contents in this round
	jumped  map[model.Datacenter]bool // the datacenters that were promoted or restored in this round
}

func newSerials() serials {
	return serials{seen: map[uint32]version{}, reused: map[uint32]error{}, jumped: map[model.Datacenter]bool{}}
}

// noteJump notes that a datacenter may raise the serial by itself.
func (w *world) noteJump(dc model.Datacenter) { w.change(func() { w.serials.jumped[dc] = true }) }

// version is a content of the zone, and where it was seen first.
type version struct {
	records []string
	dc      model.Datacenter
	at      time.Duration
}

// watchSerial notes the zone in a state that a datacenter has committed. The caller holds w.mu.
func (w *world) watchSerial(dc model.Datacenter, s *state.State) {
	_, z := s.Zone(nil, ledgerZone)
	all := &w.serials
	if z == nil || z == all.last[dc] {
		return
	}
	all.last[dc] = z
	now := version{dc: dc, at: w.now()}
	for _, set := range z.Sorted() {
		now.records = append(now.records, fmt.Sprint(set.Name, z.Texts(set)))
	}
	first, ok := all.seen[z.Serial]
	switch {
	case !ok:
		all.seen[z.Serial] = now
	case !slices.Equal(first.records, now.records):
		all.reused[z.Serial] = fmt.Errorf("the serial %d had one content in %s at %s, and another in %s at %s",
			z.Serial, first.dc, model.Clock(first.at), dc, model.Clock(now.at))
	}
	if all.highest == 0 || int32(z.Serial-all.highest) > 0 { // RFC 1982
		all.highest = z.Serial
	}
}

// serialsAreRight returns an error if a serial has meant two contents, or a secondary name server would not take the primary's version.
func (w *world) serialsAreRight() error {
	_, z := w.stateOf(w.primary).Zone(nil, ledgerZone)
	w.mu.Lock()
	defer w.mu.Unlock()
	all := &w.serials
	if z == nil { // the ledger judges that
		*all = newSerials()
		return nil
	}
	for _, serial := range slices.Sorted(maps.Keys(all.reused)) {
		if !w.mayReuseSerial(z.Since(serial) == nil) {
			return all.reused[serial]
		}
	}
	if first := all.seen[all.highest]; z.Serial != all.highest {
		return fmt.Errorf("a secondary name server keeps the serial %d, which %s had at %s, because the primary %s has only %d",
			all.highest, first.dc, model.Clock(first.at), w.primary, z.Serial)
	}
	clear(all.reused)
	clear(all.jumped)
	return nil
}

// mayReuseSerial reports whether a serial may have had two contents in this round. That takes two primaries, and a later jump, so that
// a secondary name server with either content gets the whole zone. The caller holds w.mu.
func (w *world) mayReuseSerial(jumpedSince bool) bool {
	return w.exempt(model.RivalSerials, len(w.serials.jumped) > 1 && jumpedSince)
}
