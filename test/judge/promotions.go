package judge

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/test/judge/model"
)

// This file has the steps that change the primary datacenter.

const promotePath = "/v1/operator/federation/promote"

func (w *world) secondaries() (found []model.Datacenter) {
	for dc := range w.layout.datacenters() {
		if dc != w.primary {
			found = append(found, dc)
		}
	}
	return found
}

// successors returns the secondaries other than branches, in random order. The first n of them can be promoted.
func (w *world) successors(n int) []model.Datacenter {
	all := slices.DeleteFunc(w.secondaries(), w.layout.isBranch)
	w.random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, dc := range all[:n] {
		w.copyTokens(dc)
		if w.zoneless[dc] {
			w.equip(dc)
			w.await(func() error { return w.hasZone(dc) })
		}
	}
	w.sleep(1, 2)
	return all
}

// hasZone returns an error until a datacenter has copied the DNS zones.
func (w *world) hasZone(dc model.Datacenter) error {
	if _, z := w.stateOf(dc).Zone(nil, ledgerZone); z == nil {
		return fmt.Errorf("%s has not copied %s", dc, ledgerZone)
	}
	return nil
}

// copyTokens turns on the replication of tokens in a datacenter that lacks it, because a promotion needs it.
func (w *world) copyTokens(dc model.Datacenter) {
	if w.copies[dc] {
		return
	}
	w.note("        %s gets enable_token_replication", dc)
	end := w.killed("datacenter's servers", w.servers(dc)...)
	w.change(func() { w.copies[dc] = true })
	end()
	w.await(func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.truth[dc].tokens[rootToken] {
			return fmt.Errorf("%s has not copied the tokens", dc)
		}
		return nil
	})
}

// tryPromotion promotes any datacenter during other faults. The end of the round shows which one is the primary.
func (w *world) tryPromotion() {
	w.meanwhile("promote", w.anyRunning(w.anyDatacenter()), put(mayPromote, promotePath, nil))
}

// promote runs the command until it succeeds, and reports whether the former primary has handed over.
func (w *world) promote(dc model.Datacenter) (handover bool) {
	var outcome struct{ Handover bool }
	through, command := pick(w.random, w.all(dc)), put(mayPromote, promotePath, nil)
	w.await(func() error {
		reply, err := w.order(w.t.Context(), "promote", through, command)
		if err != nil {
			if w.lacksOnlyEntry(err, w.stateOf(dc).Rows().ConfigEntries()) {
				command = put(mayPromote, promotePath, struct{ Force bool }{true})
			}
			time.Sleep(time.Second)
			return err
		}
		w.decode(reply, &outcome)
		return nil
	})
	w.primary, w.promoted = dc, true
	w.note("        %s is promoted; handover: %t", dc, outcome.Handover)
	return outcome.Handover
}

// lacksOnlyEntry reports whether a promotion was rightly refused because it would delete the last copy of a config entry. A new site gets
// the entry alone if the primary creates it behind a cut.
func (w *world) lacksOnlyEntry(refusal error, entries int) bool {
	return w.exempt(model.OnlyEntry, entries == 0 && strings.Contains(refusal.Error(), "has never copied the config entries of "))
}

func (w *world) decode(reply []byte, into any) {
	if err := json.Unmarshal(reply, into); err != nil {
		w.abort(Simulation, "could not read %s: %v", reply, err)
	}
}

// handOver promotes a datacenter while the primary is alive. In half of the cases a fault hits a first command.
func (w *world) handOver() {
	to := w.successors(1)[0]
	if w.random.IntN(2) == 0 {
		w.ledger.lossless = w.promote(to)
		return
	}
	var reply []byte
	through := pick(w.random, w.all(to))
	w.commands.Go(func() { reply, _ = w.order(w.t.Context(), "promote", through, put(mayPromote, promotePath, nil)) })
	w.sleep(0, 1)
	end := w.anyFault()
	w.sleep(3, 6)
	end()
	if w.commands.Wait(); reply == nil {
		w.ledger.lossless = w.promote(to)
		return
	}
	var outcome struct{ Handover bool }
	w.decode(reply, &outcome)
	w.primary, w.promoted, w.ledger.lossless = to, true, outcome.Handover
}

// tryIncomplete tries to promote the secondaries that have never copied the DNS zones. Each must refuse, because all others would
// delete their zones (G12, docs/reference/federation.md).
func (w *world) tryIncomplete() {
	for _, dc := range w.secondaries() {
		if w.zoneless[dc] && w.hasZone(dc) != nil && w.agrees(dc) {
			w.abort(G12, "%s was promoted without -force, although it has never copied the DNS zones", dc)
		}
	}
}

// agrees tries once to promote a datacenter, and reports whether that has succeeded.
func (w *world) agrees(dc model.Datacenter) bool {
	_, err := w.order(w.t.Context(), "promote", w.servers(dc)[0], put(mayPromote, promotePath, nil))
	return err == nil
}

// replaceDead promotes a datacenter after the death of the primary, whose last writes were not copied.
func (w *world) replaceDead() {
	to := w.successors(1)[0]
	heal := w.cutOff("datacenter cut off", w.apart(w.all(w.primary)))
	w.sleep(2, 3)
	revive := w.killed("datacenter's servers", w.servers(w.primary)...)
	heal()
	w.tryIncomplete()
	w.promote(to)
	w.repairSoon(revive)
}

// replaceCutOff promotes a datacenter while the primary goes on behind a cut.
func (w *world) replaceCutOff() {
	to := w.successors(1)[0]
	heal := w.cutOff("datacenter cut off", w.apart(w.all(w.primary)))
	w.tryIncomplete()
	w.promote(to)
	w.repairSoon(heal)
}

// promoteRivals promotes a datacenter on each side of a cut. The later promotion must win.
func (w *world) promoteRivals() {
	rivals := w.successors(2)[:2]
	heal := w.cutOff("datacenter cut off", w.apart(w.all(pick(w.random, rivals))))
	for _, dc := range rivals {
		w.sleep(1, 3)
		w.promote(dc)
	}
	w.repairSoon(heal)
}

// repairSoon lets the former primary return after some seconds. In half of the cases another fault overlaps the return.
func (w *world) repairSoon(repair undo) {
	w.sleep(2, 5)
	if w.random.IntN(2) == 0 {
		repair()
		return
	}
	end := w.anyFault()
	repair()
	w.sleep(1, 5)
	end()
}

// emptyPrimary destroys the primary, which in most cases runs for a while with empty disks and its old files. The operator promotes
// the first datacenter that agrees, and then rebuilds the former primary from its backup.
func (w *world) emptyPrimary() {
	emptied, candidates := w.primary, w.successors(0)
	for _, dc := range candidates {
		w.copyTokens(dc)
	}
	heal := func() {}
	if len(candidates) > 1 && w.random.IntN(2) == 0 { // the other candidate then has the last copy of some writes
		heal = w.cutOff("datacenter cut off", w.apart(w.all(candidates[0])))
	}
	w.destroy(emptied, w.erase)
	heal()
	if w.random.IntN(3) > 0 {
		w.note("        %s starts empty", emptied)
		w.change(func() { w.empty[emptied] = true })
		for _, m := range w.servers(emptied) {
			w.start(m)
		}
		w.sleep(20, 25)
		w.checkCopies()
		for _, dc := range candidates {
			if len(w.status(dc).Problems) == 0 {
				w.abort(Status, "the primary has lost its data, and %s reports no problem", dc)
			}
		}
		w.wipeServers(emptied, w.erase)
	}
	w.sleep(4, 6)
	if i := slices.IndexFunc(candidates, w.agrees); i >= 0 {
		w.primary, w.promoted = candidates[i], true
	}
	w.sleep(4, 8)
	w.startFromBackup(emptied)
}

// namedPrimary returns the primary that all agents name.
func (w *world) namedPrimary() (named model.Datacenter, _ error) {
	for i, m := range w.active() {
		reply, err := w.operate(w.t.Context(), m, http.MethodGet, "/v1/agent/self", nil)
		if err != nil {
			return 0, err
		}
		var self struct {
			Config struct{ PrimaryDatacenter string }
		}
		w.decode(reply, &self)
		dc := datacenterNamed(self.Config.PrimaryDatacenter)
		if i > 0 && dc != named {
			return 0, fmt.Errorf("%s has the primary %s, and %s has %s", w.active()[0], named, m, dc)
		}
		named = dc
	}
	return named, nil
}

// datacenterNamed returns the datacenter with a name, or the first one.
func datacenterNamed(name string) model.Datacenter {
	for dc := range model.Datacenters {
		if dc.String() == name {
			return dc
		}
	}
	return dc1
}
