package ui

import (
	"encoding/json"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"consul.internal/model/configentry"
	"consul.internal/rpc"
)

func policyEntry(t *testing.T, fields string) *configentry.Entry {
	t.Helper()
	e, err := parseEntry([]byte(`{"Kind":"traffic-policy","Name":"web",` + fields + `}`))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestUnchangedFormKeepsThePolicy(t *testing.T) {
	for _, fields := range []string{
		`"Split":[{"Weight":100}]`, `"Split":[{"Weight":1}]`, `"Split":[{"Weight":0.1234567891234},{"Weight":1,"Service":"b"}]`,
		`"Failover":[],"Prefer":"","Meta":{"owner":"shop"}`,
		`"Split":[{"Weight":33.3},{"Weight":66.7,"Datacenter":"dc2"},{"Weight":0,"Service":"old","ServiceSubset":"v1"}]`,
		`"Split":[{"Weight":9,"ServiceSubset":"a"},{"Weight":1}],"Failover":["dc2","nearest"],"Prefer":"node"`,
		`"Weighted":true,"Answers":2,"SpillBelow":70,"MinHealthy":2,"Sticky":false,"Warmup":"30s","LastResort":"critical","MaxStale":"5s",` +
			`"LastResortBelow":30`,
	} {
		stored := policyEntry(t, fields)
		if got, err := editedPolicy("web", stored, policyFields(stored)); err != nil || documentOf(got) != documentOf(stored) {
			t.Errorf("%s became %s, %v", fields, documentOf(got), err)
		}
		const inForm = 3
		p := policyIn(stored)
		p.Everywhere = true // only the policy * can be stored with it
		if others := otherFields(p); p.Weighted != nil && len(others) != reflect.TypeOf(p).NumField()-inForm {
			t.Errorf("the form names only %v as kept", others)
		}
	}
}

func TestSplitOfForm(t *testing.T) {
	for form, want := range map[string]string{
		"w1=10&dc1=dc2":            `[{"Weight":90},{"Weight":10,"Datacenter":"dc2"}]`,
		"w2=100+%25&subset2=new":   `[{"Weight":0},{"Weight":100,"ServiceSubset":"new"}]`,
		"w0=3&w1=1&service1=other": `[{"Weight":3},{"Weight":1,"Service":"other"}]`,
		"dc0=dc2":                  `[{"Weight":100,"Datacenter":"dc2"}]`,
		"dc1=dc2":                  "null",
		"w1=10":                    "Choose a datacenter",
		"w1=101&dc1=dc2":           "more than 100",
		"w1=NaN&dc1=dc2":           "not a number",
		"w1=-1&dc1=dc2":            "not a number",
	} {
		f, _ := url.ParseQuery(form)
		legs, err := splitOf(f)
		got, _ := json.Marshal(legs)
		if (err == nil && string(got) != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("splitOf(%s) = %s, %v; want %s", form, got, err, want)
		}
	}
}

func TestSavePolicy(t *testing.T) {
	for _, tt := range []struct {
		form, closed    string
		lateConflict    bool
		denied, written bool
		want            string // in the new address or the page
	}{
		{form: "index=7&prefer=zone", written: true, want: "routing?said=saved"},
		{form: "index=6&prefer=zone", want: "index=6&prefer=zone&said=unsaved"},
		{form: "index=6&over=7&prefer=zone", written: true, want: "said=saved"},
		{form: "index=7&w0=&w1=&prefer=&failover=", want: "said=unchanged"},
		{form: "index=7&prefer=zone", lateConflict: true, want: "said=unsaved"},
		{form: "index=7&prefer=moon", want: "said=unsaved"},
		{form: "index=7", closed: "/v1/config", want: "block_endpoints"},
		{form: "index=7", denied: true, want: "Not allowed"},
		{form: "action=maintain", want: "Unknown action"},
	} {
		written := false
		w := &world{closed: tt.closed, denied: tt.denied, edit: func(reply any) error {
			switch out := reply.(type) {
			case *rpc.ConfigEntriesReply:
				out.Entries = []*configentry.Entry{policyEntry(t, `"Sticky":true`)}
				out.Entries[0].ModifyIndex = 7
			case *rpc.ConfigApplyReply:
				out.Done, written = !tt.lateConflict, !tt.lateConflict
			}
			return nil
		}}
		f, _ := url.ParseQuery(tt.form)
		r := post(serve(t, w, false, Config{}), "/ui/dc1/services/web/routing", f)
		if to := r.Header().Get("Location"); written != tt.written || !strings.Contains(to+r.Body.String(), tt.want) {
			t.Errorf("%+v: written %v, status %d to %q", tt, written, r.Code, to)
		}
	}
}
