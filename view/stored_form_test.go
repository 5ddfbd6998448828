package view

import (
	"crypto/sha256"
	"encoding/binary"
	"reflect"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/model/catalog"
	"consul.internal/model/changefeed"
	"consul.internal/model/configentry"
)

// These types are those of release 0.2.0.
type (
	releasedChange struct {
		Op       uint8
		Node     *catalog.Node
		Instance *catalog.Instance
		Resolver *releasedResolver `cbor:",omitempty"`
	}
	releasedResolver struct {
		Service, DefaultSubset string
		Mesh                   *releasedMesh `cbor:",omitempty"`
	}
	releasedMesh struct {
		Service, Virtual, Entries, DefaultIntention string
		ConnectTimeout                              time.Duration
		ACLDeny                                     bool
	}
)

func recode[T any](t *testing.T, v any) (out T) {
	t.Helper()
	data, err := cbor.Marshal(v)
	if err == nil {
		err = cbor.Unmarshal(data, &out)
	}
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestStoredForm(t *testing.T) {
	const (
		resolverSet, resolverGone = 5, 6
		entry                     = `{"Sources":[{"Name":"web","Action":"deny","Precedence":9,"Type":"consul"}],` +
			`"Kind":"service-intentions","Name":"db","CreateIndex":3,"ModifyIndex":4}`
	)
	intentions, err := configentry.DecodeJSON([]byte(entry))
	if err != nil {
		t.Fatal(err)
	}
	policy := func(op changefeed.Op, p changefeed.Policy) changefeed.Change {
		return changefeed.Change{Op: op, Document: &changefeed.Document{Policy: &p}}
	}
	owner := func(op changefeed.Op, service string) changefeed.Change {
		return changefeed.Change{Op: op, Document: &changefeed.Document{Owner: &changefeed.Owner{Address: "240.0.0.1", Service: service}}}
	}
	rules := &catalog.Resolver{Service: "db", DefaultSubset: "v1"}
	for _, tt := range []struct {
		subject Subject
		change  changefeed.Change
		op      uint8
		old     releasedResolver
	}{
		{ServiceSubject("db"), changefeed.Change{Op: changefeed.ResolverSet, Resolver: rules}, resolverSet, releasedResolver{"db", "v1", nil}},
		{
			EndpointsSubject("db"),
			changefeed.Change{Op: changefeed.MeshSet, Mesh: &changefeed.Mesh{Service: "db", Virtual: "240.0.0.1", ConnectTimeout: 7, Resolver: rules}},
			resolverSet, releasedResolver{"\x00connect/db", "v1", &releasedMesh{Service: "db", Virtual: "240.0.0.1", ConnectTimeout: 7}},
		},
		{
			EndpointsSubject("db"), changefeed.Change{Op: changefeed.MeshGone, Mesh: &changefeed.Mesh{Service: "db"}},
			resolverGone, releasedResolver{Service: "\x00connect/db"},
		},
		{
			PolicySubject("db"), policy(changefeed.DocumentSet, changefeed.Policy{Service: "db", Entries: []*configentry.Entry{intentions}}),
			resolverSet, releasedResolver{"\x00policy/db", "", &releasedMesh{Service: "db", Entries: "[" + entry + "]"}},
		},
		{
			PolicySubject("*"),
			policy(changefeed.DocumentSet, changefeed.Policy{Service: "*", Entries: []*configentry.Entry{}, DefaultIntention: "deny", ACLDeny: true}),
			resolverSet, releasedResolver{"\x00policy/*", "", &releasedMesh{Service: "*", Entries: "[]", DefaultIntention: "deny", ACLDeny: true}},
		},
		{
			PolicySubject("db"), policy(changefeed.DocumentGone, changefeed.Policy{Service: "db"}),
			resolverGone, releasedResolver{Service: "\x00policy/db"},
		},
		{
			Subject{KindOwner, "240.0.0.1"}, owner(changefeed.DocumentSet, "db"),
			resolverSet, releasedResolver{"\x00owner/240.0.0.1", "", &releasedMesh{Service: "db"}},
		},
		{Subject{KindOwner, "240.0.0.1"}, owner(changefeed.DocumentGone, ""), resolverGone, releasedResolver{Service: "\x00owner/240.0.0.1"}},
	} {
		oldSubject, old, typed := Subject{1, tt.old.Service}, []releasedChange{{Op: tt.op, Resolver: &tt.old}}, []changefeed.Change{tt.change}
		s, changes := ToStored(tt.subject, typed)
		if got := recode[[]releasedChange](t, changes); s != oldSubject || !reflect.DeepEqual(got, old) {
			t.Errorf("ToStored writes %s as %q with %+v %+v", tt.subject, s, got[0], got[0].Resolver.Mesh)
		}
		if s, got := FromStored(oldSubject, recode[[]StoredChange](t, old)); s != tt.subject || !reflect.DeepEqual(got, typed) {
			t.Errorf("%s of release 0.2.0 is read as %q with %+v", tt.subject, s, got)
		}
		if s, got := FromStored(tt.subject, recode[[]StoredChange](t, typed)); s != tt.subject || !belongs(got[0], s) || got[0].Op != tt.change.Op {
			t.Errorf("%s in the current form is read as %q with %+v", tt.subject, s, got)
		}
		if sum := sha256.Sum256([]byte("\x01" + tt.old.Service)); tt.subject.hash() != binary.BigEndian.Uint64(sum[:]) {
			t.Errorf("%s has another hash in the name index than in release 0.2.0", tt.subject)
		}
		if oldSubject != tt.subject && oldSubject.Valid() {
			t.Errorf("%q can be looked up as a service", oldSubject)
		}
	}
}

func TestUnreadableStoredPolicyFailsClosed(t *testing.T) {
	for _, mesh := range []*storedMesh{nil, {}, {Entries: `[{"Kind":"service-intentions","Name":"db","Unknown":1}]`}} {
		old := StoredChange{changefeed.Change{Op: changefeed.ResolverSet}, &storedResolver{Mesh: mesh}}
		if _, got := FromStored(PolicySubject("db").ToStored(), []StoredChange{old}); got[0].Op != changefeed.DocumentGone {
			t.Errorf("%+v is read as %+v", mesh, got[0].Document.Policy)
		}
	}
}

func TestPositionKeepsItsNameOnTheWire(t *testing.T) {
	type released struct{ Token struct{ Index uint64 } }
	if got := recode[released](t, Event{Position: Position{Index: 7}}); got.Token.Index != 7 {
		t.Errorf("an earlier release reads %+v", got)
	}
}
