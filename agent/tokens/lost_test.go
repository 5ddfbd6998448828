package tokens

import (
	"testing"

	"go.uber.org/zap"
)

func TestLostDNS(t *testing.T) {
	type files = map[Kind]string
	for name, c := range map[string]struct {
		before, commands, after files
		hadOne, want            bool
	}{
		"never had one":          {},
		"set by command":         {commands: files{DNS: "a"}, want: true},
		"falls back to default":  {commands: files{DNS: "a"}, after: files{Default: "b"}, want: true},
		"default set by command": {commands: files{Default: "a"}, want: true},
		"gone from the files":    {before: files{DNS: "a"}, want: true},
		"replaced":               {before: files{DNS: "a"}, after: files{DNS: "b"}},
		"default replaced":       {before: files{Default: "a"}, after: files{Default: "b"}},
		"cleared":                {before: files{DNS: "a", Default: "b"}, commands: files{DNS: ""}, after: files{Default: "b"}, want: true},
		"earlier release":        {hadOne: true, want: true},
		"earlier, then cleared":  {hadOne: true, commands: files{DNS: ""}, want: true},
		"default cleared":        {before: files{Default: "a"}, commands: files{Default: ""}, want: true},
		"cleared, never had one": {commands: files{DNS: ""}},
		"anonymous by choice":    {before: files{DNS: "a"}, after: files{DNS: "anonymous"}},
	} {
		dir := t.TempDir()
		start := func(configured files) *Store {
			s, err := New(configured, dir, Never, zap.NewNop())
			if err != nil {
				t.Fatal(err)
			}
			s.TrackLoss(dir, c.hadOne)
			return s
		}
		s := start(c.before)
		for kind, secret := range c.commands {
			if err := s.Set(kind, secret); err != nil {
				t.Fatal(err)
			}
		}
		if got := start(c.after).LostDNS(); got != c.want {
			t.Errorf("%s: LostDNS after a restart = %t, want %t", name, got, c.want)
		}
	}
}

func TestClearedDNSTokenIsLost(t *testing.T) {
	for _, kind := range []Kind{DNS, Default} {
		dir := t.TempDir()
		s, err := New(map[Kind]string{kind: "a"}, dir, Never, zap.NewNop())
		if err != nil {
			t.Fatal(err)
		}
		s.TrackLoss(dir, false)
		for _, secret := range []string{"", "anonymous", "", "b"} {
			if err := s.Set(kind, secret); err != nil {
				t.Fatal(err)
			}
			if got, want := s.LostDNS(), secret == ""; got != want {
				t.Errorf("LostDNS after Set(%s, %q) = %t, want %t", kind, secret, got, want)
			}
		}
	}
}
