package judge

import (
	"encoding/json"
	"fmt"
	"net/http"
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
	w.must(home, http.MethodDelete, undoZone, nil)
	w.must(home, http.MethodPut, "/v1/catalog/deregister", object{"Node": "undone"})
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
	for _, m := range w.where(func(m *machine) bool { return m.DC == w.primary && m.token != "" }) {
		agent := w.running(m)
		if agent == nil {
			continue
		}
		for _, name := range []string{"host.undone.example.", "alias.undone.example.", "undone.service.consul."} {
			if got := resolve(agent, name); got != undoAddress {
				return fmt.Errorf("%s answers %s with %s instead of %s", m.Name, name, got, undoAddress)
			}
		}
	}
	return nil
}
