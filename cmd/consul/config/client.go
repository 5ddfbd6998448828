package config

import (
	"github.com/hashicorp/consul/api"

	"consul.internal/model/configentry"
)

// ownKind reports whether Consul does not support the given kind.
// The official client cannot decode such entries, so they are read through the raw API.
func ownKind(kind string) bool {
	return kind == configentry.KindTrafficPolicy || kind == configentry.KindClientNetworks
}

func get(client *api.Client, kind, name string, q *api.QueryOptions) (api.ConfigEntry, error) {
	if !ownKind(kind) {
		e, _, err := client.ConfigEntries().Get(kind, name, q)
		return e, err
	}
	e := new(configentry.Entry)
	_, err := client.Raw().Query("/v1/config/"+kind+"/"+name, e, q)
	e.Hash = 0 // the official client omits Hash for all other kinds
	return e, err
}

func list(client *api.Client, kind string, q *api.QueryOptions) (entries []api.ConfigEntry, err error) {
	if !ownKind(kind) {
		entries, _, err = client.ConfigEntries().List(kind, q)
		return entries, err
	}
	var own []*configentry.Entry
	_, err = client.Raw().Query("/v1/config/"+kind, &own, q)
	for _, e := range own {
		entries = append(entries, e)
	}
	return entries, err
}
