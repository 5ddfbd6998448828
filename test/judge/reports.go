package judge

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"consul.internal/model/condition"
	"consul.internal/test/judge/model"
)

// This file reads "consul federation status", and the files of uncopied changes that it names.

const acceptPath = "/v1/operator/federation/accept/"

// status is the part of "consul federation status" that the judge reads.
type status struct {
	Links []struct {
		Datacenter string
		Up         bool
	}
	Problems []problem
}

type problem struct {
	Code             condition.Code
	Datacenter, Text string
}

func (w *world) status(dc model.Datacenter) (s status) {
	w.decode(w.must(w.servers(dc)[0], http.MethodGet, "/v1/operator/federation/status", nil), &s)
	return s
}

func (s status) mentions(text string) bool {
	return slices.ContainsFunc(s.Problems, func(p problem) bool { return strings.Contains(p.Text, text) })
}

func (s status) reports(code condition.Code, dc string) bool {
	return slices.ContainsFunc(s.Problems, func(p problem) bool { return p.Code == code && p.Datacenter == dc })
}

// report is a file of uncopied changes.
type report struct {
	Changes []struct {
		ID, Change string
		Object     json.RawMessage
	}
}

// has reports whether the file shows the value that is due for an object, or its deletion.
func (r report) has(e *entry) bool {
	for _, c := range r.Changes {
		var zone struct{ Changes []struct{ Verb, Name string } }
		_ = json.Unmarshal(c.Object, &zone) // other objects have no such changes
		deletes := func(set struct{ Verb, Name string }) bool {
			return set.Verb == "delete" && strings.HasPrefix(set.Name, e.name)
		}
		switch text := c.ID + string(c.Object); {
		case e.due() != "" && c.Change != "deleted" && strings.Contains(text, e.due()):
			return true
		case e.due() == "" && ((c.Change == "deleted" && strings.Contains(text, e.name)) || slices.ContainsFunc(zone.Changes, deletes)):
			return true
		}
	}
	return false
}

func (w *world) reportFiles(m *machine) []string {
	found, _ := filepath.Glob(filepath.Join(w.dataDir(m), "uncopied-changes-*.json")) // the pattern is valid
	return found
}

func (w *world) readReport(file string) (r report) {
	text, err := os.ReadFile(file)
	w.onDisk(err)
	w.decode(text, &r)
	return r
}

// rescueReports keeps the files of a disk that is about to be lost. It was the last one that held their writes.
func (w *world) rescueReports(m *machine) {
	for _, file := range w.reportFiles(m) {
		w.ledger.rescued = append(w.ledger.rescued, w.readReport(file))
	}
}

// collectReports returns the files that the status names. It then ends the reports and deletes all files, as an operator does.
func (w *world) collectReports() []report {
	found := w.ledger.rescued
	for dc := range w.layout.datacenters() {
		s := w.status(dc)
		for _, m := range w.servers(dc) {
			for _, file := range w.reportFiles(m) {
				if s.mentions(file) {
					found = append(found, w.readReport(file))
				}
				w.onDisk(os.Remove(file))
			}
		}
		for _, x := range w.runningExtras() {
			if x.role.FoundsSite() && s.mentions(x.site()+" has saved changes") {
				_, _ = w.order(w.t.Context(), "accept", w.servers(dc)[0], put(mayOperate, acceptPath+w.primary.String()+"?dc="+x.site(), nil)) // see statusIsRight
			}
		}
		if s.mentions("uncopied-changes-") {
			w.insist("accept", w.servers(dc)[0], put(mayOperate, acceptPath+w.primary.String(), nil))
		}
	}
	return found
}
