package ui

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/internal/hclconf"
	"consul.internal/internal/shape"
	"consul.internal/model/configentry"
	"consul.internal/model/query"
	"consul.internal/rpc"
)

// documentOf formats v as indented JSON, omitting server-assigned fields.
func documentOf(v any) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(v); err != nil {
		return err.Error()
	}
	return regexp.MustCompile(`,\n  "(CreateIndex|ModifyIndex|Hash)": \d+|\n  "ID": ".*",`).ReplaceAllString(b.String(), "")
}

func definitionField(text string) []field {
	return []field{{Name: "value", Label: "Definition", Hint: "HCL or JSON", Kind: "code", Value: text}}
}

// offerKinds adds a tab for each common kind to the form for a new config entry. It also adds an example of the chosen kind, or
// of the first kind by default.
func (d *draft) offerKinds(chosen string) {
	const unnamed = "Name = \"\" # the service\n\n"
	examples := []pair{
		{configentry.KindTrafficPolicy, unnamed + "Prefer   = \"zone\"\nFailover = [\"nearest\"]"},
		{configentry.KindServiceResolver, unnamed + "Subsets = {\n  canary = { Filter = \"Service.Meta.version == 2\" }\n}"},
		{configentry.KindServiceDefaults, unnamed + `Protocol = "http"`},
		{configentry.KindClientNetworks, "Name = \"global\"\n\nNetworks = [\n  { CIDR = \"\", Datacenter = \"dc1\" },\n]"},
	}
	shown := examples[max(0, slices.IndexFunc(examples, func(e pair) bool { return e.Key == chosen }))]
	d.Fields = definitionField(fmt.Sprintf("Kind = %q\n%s\n", shown.Key, shown.Value))
	for _, e := range examples {
		d.Variants = append(d.Variants, choice{"?new=" + e.Key, e.Key, e == shown})
	}
}

func entryDraft(c *call) (*draft, error) {
	kind, name := c.part(1), c.part(2)
	d := &draft{
		Noun: "config entry", Name: name, Back: c.r.URL.EscapedPath(), list: c.link(c.dc, "config"),
		endpoint: "/v1/config/" + kind + "/" + name, primary: true,
	}
	if kind == "" {
		d.offerKinds(c.q.Get("new"))
	} else {
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ConfigGet,
			&rpc.ConfigGetRequest{ReadOptions: c.current(), Kind: kind, Name: name})
		if err != nil || len(out.Entries) == 0 {
			return nil, cmp.Or(err, missing("This config entry does not exist."))
		}
		d.Index, d.Fields = out.Entries[0].ModifyIndex, definitionField(documentOf(out.Entries[0]))
	}
	apply := func(put *configentry.Entry) error {
		in := &rpc.ConfigApplyRequest{Target: c.target(), Put: put, Kind: kind, Name: name, CAS: new(d.Index), CheckFilters: true}
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ConfigApply, in)
		if err == nil && !out.Done {
			return errConflict
		}
		if err == nil {
			out.Warnings.AddTo(c.w.Header())
		}
		return err
	}
	d.remove = func() error { return apply(nil) }
	d.save = func(f url.Values) (string, error) {
		e, err := parseEntry(valueOf(f))
		if err != nil {
			return "", fault.With(fault.Invalid, err)
		}
		if kind != "" && (e.Kind != kind || !strings.EqualFold(e.Name, name)) {
			return "", fault.Newf(fault.Invalid, "kind and name cannot be changed: create a new entry")
		}
		if err = apply(e); kind == "" && errors.Is(err, errConflict) {
			err = fault.Newf(fault.Invalid, "the %s entry %q already exists: edit that one", e.Kind, e.Name)
		}
		return c.link(c.dc, "config", e.Kind, e.Name), err
	}
	return d, nil
}

func parseDocument(text []byte) (*hclconf.Node, error) {
	if err := shape.Document(text); err != nil {
		return nil, err
	}
	return hclconf.Parse("definition", text)
}

func parseEntry(text []byte) (*configentry.Entry, error) {
	root, err := parseDocument(text)
	if err != nil {
		return nil, err
	}
	tree, _ := root.Any().(map[string]any) // Decode rejects a nil tree
	e, err := configentry.Decode(tree)
	if err == nil {
		err = e.CheckShape()
	}
	if err != nil {
		return nil, err
	}
	return e, e.Prepare() // Prepare fills in the name for kinds that may omit it
}

// hiddenToken is the placeholder for a prepared query's redacted token, both in the UI and in
// server responses.
const hiddenToken = "<hidden>"

func queryDraft(c *call) (*draft, error) {
	id, op, token := c.part(1), rpc.QueryCreate, ""
	d := &draft{
		Noun: "query", Back: c.r.URL.EscapedPath(), list: c.link(c.dc, "queries"), endpoint: "/v1/query/" + id,
		Fields: definitionField("Name = \"\"\nService {\n  Service     = \"\"\n  OnlyPassing = true\n  Failover { NearestN = 2 }\n}\n"),
	}
	if id != "" {
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.QueryGet, &rpc.QueryGetRequest{ReadOptions: c.current(), ID: id})
		if err != nil || len(out.Queries) == 0 {
			return nil, cmp.Or(err, missing("This query does not exist."))
		}
		q := out.Queries[0].Clone()
		if op, token = rpc.QueryUpdate, q.Token; token != "" {
			q.Token = hiddenToken
		}
		d.Name, d.Index, d.Fields = cmp.Or(q.Name, id), q.ModifyIndex, definitionField(documentOf(q))
	}
	d.remove = func() error {
		_, err := rpc.Call(c.r.Context(), c.Caller, rpc.QueryApply, &rpc.QueryApplyRequest{
			Target: c.target(), Op: rpc.QueryDelete, Query: &query.Query{ID: id},
		})
		return err
	}
	d.save = func(f url.Values) (string, error) {
		q := new(query.Query)
		root, err := parseDocument(valueOf(f))
		if err == nil {
			_, err = hclconf.Decode(root, q, hclconf.Options{Loose: true})
		}
		if err == nil {
			err = q.CheckShape()
		}
		if err != nil {
			return "", fault.With(fault.Invalid, err)
		}
		q.ID = id
		if q.Token == hiddenToken {
			q.Token = token
			if token == hiddenToken {
				return "", fault.Newf(fault.Invalid, "keeping the query's \"Token\" needs acl:write: enter it again, or remove it")
			}
		}
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.QueryApply, &rpc.QueryApplyRequest{Target: c.target(), Op: op, Query: q})
		if err != nil {
			return "", err
		}
		return c.link(c.dc, "queries", out.ID), nil
	}
	return d, nil
}
