package state

import (
	"fmt"
	"strings"
	"testing"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/model/kv"
	prepared "consul.internal/model/query"
)

func TestDescribe(t *testing.T) {
	free, held := &kv.Entry{Key: "k", Value: []byte("secret")}, &kv.Entry{Key: "k", Session: "s"}
	for _, tt := range []struct {
		before, after any
		want          string // "" if it is not kept
	}{
		{nil, free, history.Created}, {free, free, history.Changed}, {free, held, history.Locked},
		{held, held, history.Changed}, {held, free, history.Unlocked}, {held, nil, history.Deleted},
		{nil, nil, ""},
		{nil, &acl.Token{SecretID: "secret"}, history.Created},
		{nil, &prepared.Query{ID: "secret"}, ""},
		{&catalog.Check{Status: catalog.Warning}, &catalog.Check{Status: catalog.Warning, Output: "new"}, ""},
	} {
		c, kept := describe(tt.before, tt.after)
		if kept != (tt.want != "") || (kept && (c.Verb != tt.want || strings.Contains(fmt.Sprint(c), "secret"))) {
			t.Errorf("%v to %v: %+v, kept %t", tt.before, tt.after, c, kept)
		}
	}
}
