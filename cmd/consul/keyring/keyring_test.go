package keyring

import (
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestKeyring(t *testing.T) {
	const rings = `[{"WAN":true,"Datacenter":"dc1","Keys":{"b":2,"a":1},"PrimaryKeys":{"a":1},"NumNodes":2},
		{"Datacenter":"dc1","Segment":"alpha","Keys":{"a":3},"PrimaryKeys":{"a":3},"NumNodes":3,"Messages":{"n1":"late"}}]`
	seen := commandtest.Answering(t, map[string]string{"/v1/operator/keyring": rings})
	for _, tt := range []commandtest.Case{
		{
			Args: []string{"keyring", "-list"},
			Out: "==> Gathering installed encryption keys...\n==> Done!\n\nWAN:\n  a [1/2]\n  b [2/2]\n\ndc1 (LAN) " +
				"[alpha]:\n  ===> n1: late\n  a [3/3]\n", Asked: "GET /v1/operator/keyring ",
		},
		{Args: []string{"keyring", "-list-primary", "-local-only", "-relay-factor=3"},
			Out:   "==> Gathering installed encryption keys...\n==> Done!\n\nWAN:\n  a [1/2]\n\ndc1 (LAN) [alpha]:\n  ===> n1: late\n  a [3/3]\n",
			Asked: "GET /v1/operator/keyring?local-only=true&relay-factor=3 "},
		{Args: []string{"keyring", "-install=k"}, Out: "==> Installing new gossip encryption key...\n==> Done!\n", Asked: "POST /v1/operator/keyring "},
		{
			Args: []string{"keyring", "-use=k", "-relay-factor=1"},
			Out:  "==> Changing primary gossip encryption key...\n==> Done!\n", Asked: "PUT /v1/operator/keyring?relay-factor=1 ",
		},
		{Args: []string{"keyring", "-remove=k"}, Out: "==> Removing gossip encryption key...\n==> Done!\n", Asked: "DELETE /v1/operator/keyring "},
		{
			Args: []string{"keyring", "-remove=k", "-http-addr=127.0.0.1:1"}, Code: 1,
			Out: "==> Removing gossip encryption key...\n", Errs: "error: No agent answers ", ErrsPrefix: true,
		},
		{
			Args: []string{"keyring"}, Code: 1,
			Errs: "Exactly one of -list, -list-primary, -install, -use and -remove must be specified.\nUsage: " +
				"consul keyring [options]\n", ErrsPrefix: true, NotAsked: true,
		},
		{
			Args: []string{"keyring", "-list", "-use=k"}, Code: 1,
			Errs: "Exactly one of -list, -list-primary, -install, -use and -remove must be specified.\nUsage: " +
				"consul keyring [options]\n", ErrsPrefix: true, NotAsked: true,
		},
		{Args: []string{"keyring", "-list", "-relay-factor=6"}, Code: 1, Errs: "Error parsing relay factor: 6 is not in the range 0 to 5\n", NotAsked: true},
		{
			Args: []string{"keyring", "-use=k", "-local-only"}, Code: 1,
			Errs: "Error: -local-only can only be used with -list and -list-primary\n", NotAsked: true,
		},
	} {
		tt.Check(t, Commands(), seen)
	}
}
