package ui

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/model/generic"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// objects returns machines or invitations. Each invitation has two uses, and one machine has come by it.
func (w *world) objects(kind string) (all []*generic.Object) {
	w.names(func(n string) {
		i := &trust.Invitation{
			Hash: trust.HashOf([]byte(n)), Role: trust.Client, Site: trust.Site{Datacenter: n}, Node: n, Services: []string{n},
			Uses: 2, Expires: time.Now().Add(48 * time.Hour).Truncate(24 * time.Hour),
		}
		if kind == trust.KindInvitations {
			all = append(all, objectOf(i))
		} else {
			all = append(all, objectOf(&trust.Machine{Name: n, Key: n, Site: i.Site, Services: i.Services, Invitation: i.ID()}))
		}
	})
	return all
}

func objectOf[T any](value T) *generic.Object {
	data, _ := json.Marshal(value) // plain structs always encode
	return &generic.Object{Value: data}
}

func TestMachinesPage(t *testing.T) {
	for _, tt := range []struct {
		name, path   string
		many         int
		more         []*generic.Object // are added to both lists
		want, absent string
	}{
		{name: "first page", many: 70, want: ">m-59</a>", absent: ">m-60</a>"},
		{name: "second page", path: "?page=2", many: 70, want: ">m-60</a>", absent: ">m-59</a>"},
		{name: "by invitation", path: "?q=" + trust.HashOf([]byte("m-1"))[:12], many: 3, want: ">m-1</a>", absent: ">m-2</a>"},
		{name: "uses", path: "/invitations", many: 1, want: "1 of 2", absent: "0 of 2"},
		{name: "more invitations", path: "/invitations?page=2", many: 70, want: "61–70 of 70", absent: ">m-59<"},
		{name: "expired", path: "/invitations", many: 1, want: "Invitations (1)", absent: "abcdef",
			more: []*generic.Object{objectOf(&trust.Invitation{Hash: "abcdef", Uses: 1})}},
		{name: "branch", want: "Add a machine", absent: "Add a site",
			more: []*generic.Object{objectOf(&trust.Machine{Site: trust.Site{Datacenter: "dc1", Branch: true}})}},
		{name: "own services", want: ">cache<", absent: "listed in",
			more: []*generic.Object{objectOf(&trust.Machine{Site: trust.Site{Datacenter: "dc1"}, Services: []string{"cache"}})}},
		{name: "remote services", want: `/ui/ams/machines">listed in ams`, absent: ">cache<",
			more: []*generic.Object{objectOf(&trust.Machine{Site: trust.Site{Datacenter: "ams"}, Services: []string{"cache"}})}},
		{name: "not enrolled", want: "consul init", absent: "Add a machine"},
		{name: "malformed", more: []*generic.Object{nil}, want: "malformed machines", absent: "consul init"},
		{name: "unknown tab", path: "/other", many: 1, want: "does not exist", absent: "m-0"},
	} {
		w := &world{many: tt.many, name: "m", edit: func(reply any) error {
			out, ok := reply.(*rpc.ObjectListReply)
			if !ok {
				return nil
			}
			out.Objects = append(out.Objects, tt.more...)
			return nil
		}}
		page := get(serve(t, w, false, Config{}), "/ui/dc1/machines"+tt.path).Body.String()
		if !strings.Contains(page, tt.want) || strings.Contains(page, tt.absent) {
			t.Errorf("%s: want %q and not %q in\n%s", tt.name, tt.want, tt.absent, page)
		}
	}
}

func TestMachinesHaveAState(t *testing.T) {
	serf := func(s catalog.Status) *catalog.Check { return &catalog.Check{CheckID: catalog.SerfHealth, Status: s} }
	planned := &catalog.Check{CheckID: catalog.NodeMaintenance, Status: catalog.Critical}
	for want, tt := range map[string]struct {
		checks []*catalog.Check
		err    error
	}{
		"up":                  {checks: []*catalog.Check{serf(catalog.Passing), {CheckID: "web", Status: catalog.Critical}}},
		"down":                {checks: []*catalog.Check{planned, serf(catalog.Critical)}},
		"maintenance":         {checks: []*catalog.Check{planned, serf(catalog.Passing)}},
		"left or not started": {},
		"unknown":             {err: fault.NoRoute},
	} {
		w := &world{many: 1, name: "m", edit: func(reply any) error {
			out, ok := reply.(*rpc.ChecksReply)
			if !ok {
				return nil
			}
			out.Checks = tt.checks
			return tt.err
		}}
		if page := wordsOf(get(serve(t, w, false, Config{}), "/ui/dc1/machines").Body.String()); !strings.Contains(page, "m-0 "+want+" client") {
			t.Errorf("want the state %q in %s", want, page)
		}
	}
}

func TestInviteRequest(t *testing.T) {
	f, _ := url.ParseQuery("role=branch&site=+shop+&services=web,+db&addresses=a:1+b:2&uses=3&ttl=24h")
	want := &rpc.InviteRequest{
		Target: rpc.Target{Datacenter: "dc2"}, Role: trust.NewBranch, Site: "shop",
		Services: []string{"web", "db"}, Addresses: []string{"a:1", "b:2"}, Uses: 3, TTL: 24 * time.Hour,
	}
	if got, err := inviteRequest(want.Target, f); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestInvitationForms(t *testing.T) {
	const code = "consul1-secret"
	for _, tt := range []struct {
		form, closed  string
		failure       error
		status, calls int
		want          string
	}{
		{"action=invite", "", nil, 200, 1, code},
		{"action=invite", "/v1/enrolment/invite", nil, 403, 0, "block_endpoints"},
		{"action=invite", "", fault.Denied, 403, 1, "Not allowed"},
		{"action=invite&uses=0&services=web", "", nil, 400, 0, `value="web"`},
		{"action=invite&ttl=soon", "", nil, 400, 0, `id="add-machine" open`},
		{"action=invite&role=branch&site=shop", "", fault.Conflict, 409, 1, `value="branch" selected`},
		{"action=cancel&id=ab", "", nil, 303, 1, ""},
		{"action=cancel&id=ab", "/v1/enrolment/cancel/", nil, 403, 0, "block_endpoints"},
		{"action=other", "", nil, 404, 0, "Unknown action"},
	} {
		calls := 0
		h := serve(t, &world{many: 1, name: "m", closed: tt.closed, edit: func(reply any) error {
			switch out := reply.(type) {
			case *rpc.InviteReply:
				out.Code = code
			case *rpc.Empty:
			default:
				return nil
			}
			calls++
			return tt.failure
		}}, false, Config{})
		f, _ := url.ParseQuery(tt.form)
		r := post(h, "/ui/dc1/machines", f)
		page := r.Body.String()
		if r.Code != tt.status || calls != tt.calls || !strings.Contains(page, tt.want) {
			t.Errorf("%s: status %d after %d calls, want %q in\n%s", tt.form, r.Code, calls, tt.want, page)
		}
		if r.Header().Get("Cache-Control") != "no-store" || strings.Contains(page, "data-live") {
			t.Errorf("%s: the reply may be cached, or replaced by a live update", tt.form)
		}
	}
}

func TestInvitationIsNotTheLastKnownPage(t *testing.T) {
	const code = "consul1-secret"
	w := &world{many: 1, name: "m", edit: func(reply any) error {
		if out, ok := reply.(*rpc.InviteReply); ok {
			out.Code = code
		}
		return nil
	}}
	h := serve(t, w, false, Config{})
	get(h, "/ui/dc1/machines")
	if page := post(h, "/ui/dc1/machines", url.Values{"action": {"invite"}}).Body.String(); strings.Count(page, code) != 1 {
		t.Errorf("want the invitation once in\n%s", page)
	}
	w.failing = rpc.ObjectList.Name
	if page := get(h, "/ui/dc1/machines").Body.String(); !strings.Contains(page, "last known state") || strings.Contains(page, code) {
		t.Errorf("want the last known list in\n%s", page)
	}
}
