package judge

import (
	"fmt"
	"net/http"
	"slices"

	"consul.internal/test/judge/model"
)

// rights is the rules of a token. Each command has the least that the manual names.
type rights string

const (
	mayOperate       rights = `operator = "write"`
	mayManageACLs    rights = `acl = "write"`
	mayPromote              = mayOperate + "\n" + mayManageACLs
	mayEnrol                = mayPromote
	mayControlAgents rights = `agent_prefix "" { policy = "write" }`
	mayWriteKeys     rights = `key_prefix "" { policy = "write" }`
	mayWriteQueries  rights = `query_prefix "" { policy = "write" }`
	mayWriteServices rights = `service_prefix "" { policy = "write" }`
	mayWriteNodes    rights = `node_prefix "" { policy = "write" }`
	mayWriteKeyring  rights = `keyring = "write"`
	mayWriteRecords  rights = `dns_zone "" { policy = "write" }`

	mayReplicateButZones = mayPromote + "\n" + `service_prefix "" { policy = "read", intentions = "read" }`
	mayReplicate         = mayReplicateButZones + "\n" + `dns_zone "" { policy = "read" }`

	mayAll rights = "" // the management token
)

func allRights() []rights {
	return []rights{
		mayOperate, mayManageACLs, mayPromote, mayControlAgents, mayWriteKeys, mayWriteQueries, mayWriteServices, mayWriteNodes,
		mayWriteRecords, mayWriteKeyring, mayReplicateButZones, mayReplicate,
	}
}

// secret returns the secret of the token with these rights.
func (r rights) secret() string {
	if r == mayAll {
		return rootToken
	}
	return fmt.Sprintf("00000000-0000-4000-a000-%012d", slices.Index(allRights(), r))
}

// grantRights creates the tokens of the commands.
func (w *world) grantRights() {
	for i, r := range allRights() {
		name := fmt.Sprint("rights-", i)
		w.must(w.servers(dc1)[0], http.MethodPut, "/v1/acl/policy", object{"Name": name, "Rules": r})
		w.must(w.servers(dc1)[0], http.MethodPut, "/v1/acl/token", object{"SecretID": r.secret(), "Policies": []object{{"Name": name}}})
	}
}

// replicationToken returns the secret with which a datacenter copies the primary.
func (w *world) replicationToken(dc model.Datacenter) string {
	if w.zoneless[dc] {
		return mayReplicateButZones.secret()
	}
	return mayReplicate.secret()
}

// equip gives the servers of a datacenter a replication token with all rights, also for their next start.
func (w *world) equip(dc model.Datacenter) {
	w.note("        %s gets a replication token", dc)
	w.change(func() { w.zoneless[dc], w.equipped[dc] = false, true })
	for _, m := range w.servers(dc) {
		w.insist("set-agent-token", m, put(mayControlAgents, "/v1/agent/token/replication", object{"Token": w.replicationToken(dc)}))
	}
}
