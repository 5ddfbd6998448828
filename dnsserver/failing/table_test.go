package failing

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"consul.internal/acl"
)

func ask(t *Table, name string, qtype uint16, outcome Outcome) {
	if key := t.Key([]byte(name), ""); t.Note(key, qtype, outcome, time.Now()) {
		t.Enter(key, Subject{Name: name, Resource: acl.Service, Object: name}, qtype, time.Now())
	}
}

// follow plays steps: "A" and "AAAA" are answers, "-A" is a failure, "xA" a failure of a missing name, and "10s" a pause. "*N" repeats the
// last two steps.
func follow(t *Table, name, steps string) {
	list := strings.Fields(steps)
	for i, step := range list {
		var times int
		if pause, err := time.ParseDuration(step); err == nil {
			time.Sleep(pause)
		} else if _, err := fmt.Sscanf(step, "*%d", &times); err == nil {
			follow(t, name, strings.Repeat(list[i-2]+" "+list[i-1]+" ", times))
		} else {
			ask(t, name, dns.StringToType[strings.TrimLeft(step, "-x")], map[byte]Outcome{'-': Failed, 'x': Missing}[step[0]])
		}
	}
}

func TestVerdicts(t *testing.T) {
	for _, c := range []struct{ what, steps, want string }{
		{"clients keep asking", "A -A 15s -A 15s -A", "failing"},
		{"a short outage", "A -A 1s *20", ""},
		{"an answer ends it", "A -A 15s *3 SRV", ""},
		{"an answer between the failures", "A -A 20s -A A 20s -A -A", ""},
		{"nobody asks any more", "A -A 15s *3 5m", ""},
		{"a scanner", "xA 15s *9", ""},
		{"AAAA for an IPv4 service", "A -AAAA 15s *9", ""},
		{"another type", "TXT -TXT 15s *9", ""},
		{"IPv6 is lost while A answers", "A AAAA -AAAA 15s A -AAAA 15s A -AAAA 15s A -AAAA", ""},
		{"a retired name is checked twice", "A xA 1m xA", ""},
		{"and again later", "A xA 1m xA 6m xA", ""},
		{"a retired name is asked for tomorrow", "A 24h xA 15s *9", ""},
		{"a deleted name, for most of an hour", "A xA 1m *55", "failing"},
		{"a deleted name, for more than an hour", "A xA 1m *65", "gone"},
		{"an unhealthy name, for a day", "A -A 1m *1440", "failing"},
	} {
		synctest.Test(t, func(t *testing.T) {
			table, got := NewTable(), ""
			follow(table, "db", c.steps)
			for _, n := range table.Names() {
				got += map[bool]string{false: "failing", true: "gone"}[n.Gone]
			}
			if got != c.want {
				t.Errorf("%s: got %q, want %q", c.what, got, c.want)
			}
		})
	}
}

func TestFullTableKeepsFailingNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		follow(table, "db", "A -A 15s *3")
		for i := range 3 * MaxNames {
			if ask(table, fmt.Sprint(i), dns.TypeA, Answered); i%MaxNames == 0 {
				time.Sleep(time.Minute)
			}
		}
		follow(table, "db", "-A 1m")
		follow(table, "new", "A -A 15s *2")
		if names := table.Names(); len(names) != 2 || table.size > MaxNames {
			t.Errorf("got the failing names %v among %d, want db and new", names, table.size)
		}
	})
}

func TestNoteAllocatesNothing(t *testing.T) {
	table, name, now := NewTable(), []byte("db"), time.Now()
	ask(table, "db", dns.TypeA, Answered)
	if n := testing.AllocsPerRun(100, func() {
		table.Note(table.Key(name, ""), dns.TypeA, Failed, now)
		table.Note(table.Key(name, "dc2"), dns.TypeA, Missing, now)
	}); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

func TestReportHidesNames(t *testing.T) {
	all := []Name{{Subject: Subject{Name: "db.consul", Object: "db"}}, {Subject: Subject{Name: "web.consul", Object: "web"}}}
	got := ReportOf(all, func(_ acl.Resource, name string) bool { return name == "web" }).Conditions()
	if len(got) != 1 || !strings.HasSuffix(got[0].Text, "for web.consul and 1 more") {
		t.Errorf("got %+v", got)
	}
}
