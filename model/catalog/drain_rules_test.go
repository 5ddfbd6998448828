package catalog

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
)

func TestDrainOrderIsValidated(t *testing.T) {
	many := map[string]string{}
	for _, key := range "abcdefghi" {
		many[string(key)] = "1"
	}
	for want, o := range map[string]DrainOrder{
		"For is missing":                     {Zone: "b"},
		"For is -1s":                         {Zone: "b", For: -time.Second},
		"For is 72h0m1s":                     {Zone: "b", For: MaxDrain + time.Second},
		"nothing is selected":                {Service: "web", For: time.Hour},
		"WholeDatacenter cannot be combined": {Zone: "b", WholeDatacenter: true, For: time.Hour},
		"NodeMeta has 9 pairs":               {NodeMeta: many, For: time.Hour},
		"NodeMeta has an empty key":          {NodeMeta: map[string]string{"": "1"}, For: time.Hour},
		"NodeMeta must be one line":          {NodeMeta: map[string]string{"a": "\x1b[2J"}, For: time.Hour},
		"Reason has 257 bytes":               {Zone: "b", Reason: strings.Repeat("x", 257), For: time.Hour},
		"Reason must be one line":            {Zone: "b", Reason: "a\nb", For: time.Hour},
		"Zone must be one line":              {Zone: "\xff", For: time.Hour},
	} {
		if err := o.Validate(); !errors.Is(err, fault.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if err := (&DrainOrder{WholeDatacenter: true, Service: "web", For: MaxDrain}).Validate(); err != nil {
		t.Error(err)
	}
}

func TestDrainHasWholeSeconds(t *testing.T) {
	second := time.Unix(1000, 0)
	for _, tt := range []struct{ late, asked, lasts time.Duration }{
		{0, time.Minute, time.Minute},
		{time.Millisecond, time.Minute, 61 * time.Second},
		{0, time.Nanosecond, time.Second},
		{time.Millisecond, MaxDrain, MaxDrain},
	} {
		d := (&DrainOrder{For: tt.asked}).At(second.Add(tt.late))
		if !d.Since.Equal(second) || d.Until.Sub(second) != tt.lasts {
			t.Errorf("%+v: from %s until %s", tt, d.Since, d.Until)
		}
	}
}

func TestDrainOfNodeIgnoresMetadata(t *testing.T) {
	d := (&DrainOrder{Node: "n1"}).At(time.Time{})
	if other := (&Node{Name: "n2", Meta: d.NodeMeta}); d.MatchesNode(other) || !d.MatchesNode(&Node{Name: "N1"}) {
		t.Errorf("the drain of n1 must match the node N1, and not n2 with the metadata %v", other.Meta)
	}
}
