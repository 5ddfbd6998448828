package config

import (
	"github.com/hashicorp/consul/api"

	"consul.internal/model/configentry"
)

// The official client cannot decode the kind traffic-policy, so these functions read it through the raw API.

const policiesPath = "/v1/config/" + configentry.KindTrafficPolicy

func get(client *api.Client, kind, name string, q *api.QueryOptions) (api.ConfigEntry, error) {
	if kind != configentry.KindTrafficPolicy {
		e, _, err := client.ConfigEntries().Get(kind, name, q)
		return e, err
	}
	e := new(configentry.Entry)
	_, err := client.Raw().Query(policiesPath+"/"+name, e, q)
	e.Hash = 0 // the official client omits Hash for all other kinds
	return e, err
}

func list(client *api.Client, kind string, q *api.QueryOptions) (entries []api.ConfigEntry, err error) {
	if kind != configentry.KindTrafficPolicy {
		entries, _, err = client.ConfigEntries().List(kind, q)
		return entries, err
	}
	var policies []*configentry.Entry
	_, err = client.Raw().Query(policiesPath, &policies, q)
	for _, e := range policies {
		entries = append(entries, e)
	}
	return entries, err
}
