package config

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/consul/api"
)

func TestReadPolicy(t *testing.T) {
	const policy = `{"Weighted":false,"Failover":[],"Warmup":"0s","Kind":"traffic-policy","Name":"*","CreateIndex":3,"ModifyIndex":4}`
	replies := map[string]string{"/v1/config/traffic-policy": "[" + policy + "]", "/v1/config/traffic-policy/*": policy}
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if replies[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, replies[r.URL.Path])
	}))
	defer agent.Close()
	client, err := api.NewClient(&api.Config{Address: agent.URL})
	if err != nil {
		t.Fatal(err)
	}
	e, err := get(client, "traffic-policy", "*", nil)
	if text, _ := json.Marshal(e); err != nil || string(text) != policy {
		t.Errorf("read %s, %v", text, err)
	}
	if _, err := get(client, "traffic-policy", "db", nil); err == nil {
		t.Error("a missing policy was read")
	}
	if all, err := list(client, "traffic-policy", nil); err != nil || len(all) != 1 || all[0].GetName() != "*" {
		t.Errorf("listed %v, %v", all, err)
	}
}

func TestParseAcceptsAnyHash(t *testing.T) {
	if _, err := parse("web.json", []byte(`{"Kind":"traffic-policy","Name":"web","Hash":16201914180713328715}`)); err != nil {
		t.Error(err)
	}
}
