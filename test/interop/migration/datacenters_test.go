//go:build interop

package migration

import (
	"net/http"
	"testing"

	"consul.internal/internal/client/consulhttp"
)

// TestSeveralDatacenters takes the order of the page for two federated datacenters. After each step, the
// machines of both resolve the services of both.
func TestSeveralDatacenters(t *testing.T) {
	withAndWithoutACLs(t, func(l lab) {
		old1 := l.oldServer(nil)
		revoked := ""
		if l.acls {
			revoked = old1.token(revokedToken, "contractor", `key_prefix "" { policy = "read" }`)
		}
		old2 := l.oldServer(old1)
		web, db := l.oldClient("web-1", "dc1", old1, "web"), l.oldClient("db-1", "dc2", old2, "db")
		old1.put("/v1/kv/site", "one")
		old2.put("/v1/kv/site", "two")
		allResolve := func() {
			l.Helper()
			for _, at := range []*machine{web, db} {
				at.resolves("web.service.dc1", web.addr)
				at.resolves("db.service.dc2", db.addr)
			}
		}
		allResolve()

		new1 := l.newServer(nil)
		new1.follow(l.block("dc1", old1, true), l.block("dc2", old2, false))
		new1.migrate(old1, "", 0, "no difference")
		web.move(new1)
		allResolve()
		if l.acls {
			new1.consul("acl token delete -accessor-id="+revoked, 0)
			new1.migrate(old2, "-only=tokens -prune -dry-run", 2, "secondary datacenter without token replication")
		}

		new2 := l.newServer(new1)
		new2.follow(l.block("dc2", old2, true))
		allResolve()
		new2.put("/v1/kv/new", "here")
		if out, code := web.run("kv get -datacenter=dc2 new"); code == 0 {
			l.Errorf("the block dc2 does not hide the new dc2, as the page says: %s", out)
		}
		new1.follow(l.block("dc1", old1, true))
		web.shows("/v1/kv/new?dc=dc2", `"Key":"new"`)
		allResolve()

		if l.acls {
			new2.migrate(old2, "", 2, `conflict: tokens "`+revoked, "Conflicts: 1.")
			if _, err := new1.call(revokedToken, http.MethodGet, "/v1/kv/site", ""); consulhttp.Status(err).Code != http.StatusForbidden {
				l.Errorf("after the copy of dc2, the revoked token gets %v", err)
			}
		} else {
			new2.migrate(old2, "", 0, "no difference")
		}
		db.move(new2)
		allResolve()

		new2.retire("dc2", old2)
		new1.retire("dc1", old1)
		allResolve()
		web.consul("kv get -datacenter=dc2 site", 0, "two")
		db.consul("kv get -datacenter=dc1 site", 0, "one")
	})
}
