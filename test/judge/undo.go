package judge

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/model/history"
)

// This file has "consul history" and "consul undo" (docs/guides/history.md). The step has objects of its own, because the workload's writes
// would make the servers refuse the undo.

const (
	undoZone    = "/v1/dns/zones/undone.example"
	undoAddress = "10.9.0.7"
)

func setUndoRecord(name, typ, data string) call {
	change := object{"Verb": "set", "Name": name + ".undone.example", "Type": typ, "Data": []string{data}}
	return put(mayAll, undoZone+"/records", object{"Changes": []object{change}})
}

// undoChange makes some random mistakes, and undoes each. The leader may change in between.
func (w *world) undoChange() {
	home := w.servers(w.primary)[0]
	for _, service := range []object{{"Service": "undone"}, {"Service": "mistaken", "Address": "10.9.0.8"}} {
		w.must(home, http.MethodPut, "/v1/catalog/register", object{"Node": "undone", "Address": undoAddress, "Service": service})
	}
	w.must(home, http.MethodPut, undoZone, nil)
	w.insist("dns record set", home, setUndoRecord("host", "A", undoAddress))
	w.insist("dns record set", home, setUndoRecord("alias", "ALIAS", "undone.service.consul"))
	w.await(w.undoAnswers)

	mistakes := []call{
		setUndoRecord("host", "A", "10.9.0.8"),
		setUndoRecord("alias", "ALIAS", "nothing.service.consul"),
		put(mayWriteRecords, undoZone+"/records", object{"Changes": []object{{"Verb": "delete", "Name": "host.undone.example"}}}),
		remove(mayAll, undoZone),
		put(mayWriteServices, "/v1/config", object{"Kind": "service-resolver", "Name": "undone", "Redirect": object{"Service": "nothing"}}),
		put(mayWriteServices, "/v1/config", object{
			"Kind": "traffic-policy", "Name": "undone", "Split": []object{{"Weight": 100, "Service": "mistaken"}},
		}),
	}
	for _, i := range w.random.Perm(len(mistakes))[:3] {
		w.insist("mistake", home, mistakes[i])
		w.await(func() error {
			if w.undoAnswers() == nil {
				return fmt.Errorf("%v has changed no answer", mistakes[i])
			}
			return nil
		})
		if w.random.IntN(2) == 0 {
			_, _ = w.order(w.t.Context(), "transfer-leader", home, transferTo(pick(w.random, w.servers(w.primary)))) // it may lead already
		}
		w.undoNewest(w.anyRunning(w.anyTrusted()), mistakes[i].rights)
		w.by(Undo, w.now()+5*time.Second, w.undoAnswers)
	}
	w.runAway(home)
	w.must(home, http.MethodDelete, undoZone, nil)
	w.must(home, http.MethodPut, "/v1/catalog/deregister", object{"Node": "undone"})
}

// runAway lets one token delete most names of the zone, and repairs that with the command that the status names. Another writer takes
// one of the names in between, and keeps it.
func (w *world) runAway(home *machine) {
	const otherAddress = "10.9.0.9"
	want := map[string]string{}
	for i := range history.MassNames + w.random.IntN(10) {
		w.insist("dns record set", home, setUndoRecord(fmt.Sprint("lost", i), "A", undoAddress))
		want[fmt.Sprint("lost", i, ".undone.example.")] = undoAddress
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		w.insist("runaway writer", home, put(mayWriteRecords, undoZone+"/records", object{"Changes": []object{{"Verb": "delete", "Name": name}}}))
	}
	var flags string
	w.by(Undo, w.now()+5*time.Second, func() error {
		found := faults(w.t.Context(), w.running(home))
		for _, f := range found {
			if rest, ok := strings.CutPrefix(f.Next, "consul undo -zone=undone.example -"); ok {
				flags = rest
				return nil
			}
		}
		return fmt.Errorf("the status at %s reports no mass removal with its undo: %v", home.Name, found)
	})
	w.insist("dns record set", home, setUndoRecord("lost0", "A", otherAddress))
	want["lost0.undone.example."] = otherAddress
	if w.random.IntN(2) == 0 {
		_, _ = w.order(w.t.Context(), "transfer-leader", home, transferTo(pick(w.random, w.servers(w.primary))))
	}
	path := "/v1/undo/zone/undone.example?" + strings.ReplaceAll(flags, " -", "&")
	w.insist("undo -zone", w.anyRunning(w.anyTrusted()), put(mayAll, path, nil))
	w.by(Undo, w.now()+5*time.Second, func() error { return w.primaryAnswers(want) })
}

// undoNewest undoes the last mistake at an agent. An attempt that has failed may have been written all the same.
func (w *world) undoNewest(m *machine, r rights) {
	w.by(Undo, w.now()+patience, func() error {
		var list []history.Entry
		reply, err := w.send(w.t.Context(), m, call{r, http.MethodGet, "/v1/history?name=undone", nil})
		if err != nil || json.Unmarshal(reply, &list) != nil || len(list) == 0 {
			return fmt.Errorf("the history at %s lacks the change: %s %v", m.Name, reply, err)
		}
		if list[0].Undoes.Number == 0 {
			_, err = w.order(w.t.Context(), "undo", m, put(r, "/v1/undo/"+list[0].ID.String(), nil))
		}
		return err
	})
}

// undoAnswers returns an error unless the primary's agents answer as they did before the mistakes.
func (w *world) undoAnswers() error {
	return w.primaryAnswers(map[string]string{
		"host.undone.example.": undoAddress, "alias.undone.example.": undoAddress, "undone.service.consul.": undoAddress,
	})
}

// primaryAnswers returns an error unless the primary's agents answer each name with its address.
func (w *world) primaryAnswers(want map[string]string) error {
	for _, m := range w.where(func(m *machine) bool { return m.DC == w.primary && m.token != "" }) {
		agent := w.running(m)
		if agent == nil {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if got := resolve(agent, name); got != want[name] {
				return fmt.Errorf("%s answers %s with %s instead of %s", m.Name, name, got, want[name])
			}
		}
	}
	return nil
}
