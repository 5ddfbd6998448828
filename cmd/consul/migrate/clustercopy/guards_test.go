package clustercopy

import (
	"errors"
	"strings"
	"testing"
)

func TestPruningKeepsHeldPolicy(t *testing.T) {
	from := withPolicies("00000000-0000-0000-0000-000000000001")
	to := scripted{"/v1/acl/policies": `200 [{"ID":"d","Name":"deny"}]`, "/v1/acl/policy/d": `200 {}`, "/v1/acl/roles": "200 []",
		"/v1/acl/tokens": `200 [{"AccessorID":"T","SecretID":"s","Policies":[{"ID":"d","Name":"deny"}]}]`}
	m := Migration{Prune: true, From: scriptedCluster(from), To: scriptedCluster(to)}
	p, err := Compare(t.Context(), policies(), m.From, m.To)
	if err = errors.Join(err, m.keepHeld(t.Context(), p)); err != nil {
		t.Fatal(err)
	}
	if c := p.Changes[0]; c.Action != Conflict || !strings.Contains(c.Detail, `such as "T"`) {
		t.Errorf("got %+v", c)
	}
}

func TestNamesThatDifferInCase(t *testing.T) {
	from := scripted{
		"/v1/config/service-defaults": `200 [{"Name":"Web"},{"Name":"web"}]`,
		"/v1/connect/intentions": `200 [{"SourceName":"a","DestinationName":"DB","Action":"allow"},
			{"SourceName":"B","DestinationName":"db","Action":"allow"}, {"SourceName":"b","DestinationName":"db","Action":"deny"}]`,
	}
	const twins = ` "service-defaults/Web" and "service-defaults/web" are one name here: rename one of them in the source | `
	const want = "blocked service-defaults/Web" + twins + "blocked service-defaults/web" + twins +
		`skip intention B => db another one differs only in case, and its action "deny" applies | create service-intentions/DB ` + anyCase
	if got := planOf(t, Migration{}, configEntries(), from, nil); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	l := new(listing)
	if err := l.addLegacyIntentions(t.Context(), scriptedCluster(from)); err != nil {
		t.Fatal(err)
	}
	if s := l.entries[1].body.children("Sources"); len(s) != 2 || s[0].text("Action") != "allow" || s[1].text("Action") != "deny" {
		t.Errorf("the sources are %v", s)
	}
	from = withPolicies()
	from["/v1/acl/policies"], from["/v1/acl/policy/p"] = `200 [{"ID":"p","Name":"p"}]`, `200 {"Rules":"service \"Billing\" {}"}`
	if got := planOf(t, Migration{}, policies(), from, scripted{"/v1/acl/policies": "200 []"}); !strings.Contains(got, anyCase) {
		t.Errorf("a policy with capitals: %s", got)
	}
}

func TestEntryThatChangesMeanwhile(t *testing.T) {
	old := &entry{id: "k/n", index: 7}
	for _, c := range []struct {
		change Change
		now    string
		want   error
	}{
		{Change{Action: Update, from: old, to: old}, `200 {"ModifyIndex":7}`, nil},
		{Change{Action: Update, from: old, to: old}, `200 {"ModifyIndex":8}`, errEntryChanged},
		{Change{Action: Update, from: old, to: old}, `404`, errEntryChanged},
		{Change{Action: Create, from: old}, `200 {"ModifyIndex":8}`, errEntryChanged},
		{Change{Action: Create, from: old}, `404`, nil},
		{Change{Action: Extra, to: old}, `200 {"ModifyIndex":8}`, errEntryChanged},
		{Change{Action: Extra, to: old}, `404`, nil},
	} {
		to := scriptedCluster(scripted{"/v1/config/k/n": c.now})
		if err := configEntries().unchanged(t.Context(), to, &c.change); err != c.want {
			t.Errorf("%s at %s: %v", c.change.Action, c.now, err)
		}
	}
}

func TestPruningRestoreGuards(t *testing.T) {
	archive := func(kind, id string, body object) *Archive {
		return &Archive{entries: map[string][]*entry{kind: {{key: id, id: id, name: id, body: body}}}}
	}
	r := Restore{To: scriptedCluster(nil), Prune: true,
		Saved: archive("tokens", "a", object{"Local": true}), Present: archive("tokens", "b", object{"SecretID": "s"})}
	p, err := r.Compare(t.Context(), Kind{Name: "tokens"})
	if err != nil || p.Count(Extra) != 0 {
		t.Errorf("an archive without global tokens prunes them: %v", err)
	}
}
