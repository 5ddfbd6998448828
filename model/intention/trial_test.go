package intention

import (
	"errors"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/configentry"
)

func noon() time.Time { return time.Date(2001, 1, 1, 12, 0, 0, 0, time.UTC) }

func TestEndOfATrial(t *testing.T) {
	for _, c := range []struct {
		name, until       string
		admitted, running bool
	}{
		{"db", "2001-01-01T12:00:01Z", true, true},
		{"db", "2001-01-01T14:30:00+02:00", true, true},
		{"db", "2001-01-01T12:00:00Z", true, false},
		{"db", "2001-01-08T12:01:00Z", true, true},
		{"db", "2001-01-08T12:01:01Z", false, false},
		{"db", "9999-01-01T00:00:00Z", false, false},
		{"db", "2h", false, false},
		{"db", "", false, false},
		{"*", "2001-01-01T13:00:00Z", false, false},
	} {
		e := &configentry.Entry{Kind: configentry.KindServiceIntentions, Name: c.name, Meta: map[string]string{TrialKey: c.until}}
		if err := AdmitTrial(e, noon()); (err == nil) != c.admitted {
			t.Errorf("%v: got error %v", c, err)
		}
		if d := (Decision{}).During(TrialOf(e), noon()); d.OnTrial() != c.running || d.Allowed {
			t.Errorf("%v: got %+v", c, d)
		}
		if got := TrialWarnings(e, nil, noon()); (got != nil) != c.running || TrialWarnings(e, e, noon()) != nil {
			t.Errorf("%v: got the warnings %q", c, got)
		}
	}
}

func TestEditsDuringATrial(t *testing.T) {
	var e *configentry.Entry
	edit := func(op Op, i Intention, intentions int, onTrial bool) {
		t.Helper()
		var err error
		i.DestinationName = "db"
		if e, err = Edit(e, op, &i, noon()); err == nil && !Empty(e) {
			err = e.Prepare()
		}
		if err != nil {
			t.Fatal(op, err)
		}
		if len(Of(e)) != intentions || TrialOf(e).Running(noon()) != onTrial || Empty(e) != (intentions == 0 && !onTrial) {
			t.Fatalf("after %s: %v, %v", op, Of(e), e.Meta)
		}
		for _, i := range Of(e) {
			if i.ID != "id" || len(i.Meta) > 0 {
				t.Fatalf("after %s: ID %q, Meta %v", op, i.ID, i.Meta)
			}
		}
	}
	start := Intention{Meta: map[string]string{TrialKey: "2001-01-01T13:00:00Z"}}
	web := Intention{ID: "id", SourceName: "web", Action: Allow}
	edit(SetTrial, start, 0, true)
	edit(Create, web, 1, true)
	edit(SetTrial, Intention{}, 1, false)
	edit(SetTrial, start, 1, true)
	edit(DeleteByID, web, 0, true)
	edit(SetTrial, Intention{}, 0, false)
	start.DestinationName = "db"
	if _, err := Edit(nil, SetTrial, &start, noon().Add(time.Hour)); !errors.Is(err, fault.Invalid) {
		t.Errorf("a trial that has ended: got error %v", err)
	}
}
