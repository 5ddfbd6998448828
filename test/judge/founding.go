package judge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"consul.internal/agent/identity"
	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// This file sets the machines of an enrolled layout up, with the code of "consul init" and "consul enroll" (docs/guides/enrolment.md).

// allowedServices returns the services that the files of a machine have.
func allowedServices() []string { return []string{model.PresenceService, "job", listedService} }

// identityDir survives the faults that empty a data_dir or put it back.
func (w *world) identityDir(m *machine) string { return w.dataDir(m) + "-identity" }

// identityOf returns what a machine has on its disk.
func (w *world) identityOf(m *machine) *trust.Identity {
	id, err := identity.Load(w.identityDir(m))
	w.onDisk(err)
	return id
}

// isBranch reports whether a site is trusted less. In an enrolled layout, all that only dial out are.
func (l *Layout) isBranch(dc model.Datacenter) bool {
	return l.Enrolled && slices.Contains(l.Linked, dc)
}

// trusted returns the datacenters that are no branches.
func (l *Layout) trusted() (found []model.Datacenter) {
	for dc := range l.datacenters() {
		if !l.isBranch(dc) {
			found = append(found, dc)
		}
	}
	return found
}

// anyTrusted returns a datacenter at which an operator may type a global token.
func (w *world) anyTrusted() model.Datacenter {
	if dc := w.anyDatacenter(); !w.layout.isBranch(dc) {
		return dc
	}
	return w.layout.Hub
}

func (w *world) serverPorts(dc model.Datacenter) (addrs []string) {
	for _, m := range w.servers(dc) {
		addrs = append(addrs, fmt.Sprintf("%s:%d", m.ip, serverPort))
	}
	return addrs
}

func (w *world) newKey() []byte {
	key, err := trust.NewKey()
	w.onDisk(err)
	return key
}

// install writes the files of a machine, and starts its agent.
func (w *world) install(m *machine, e *identity.EnrolResult) {
	w.onDisk(identity.Save(w.identityDir(m), e.Identity))
	w.change(func() { m.enrolled = e })
	w.start(m)
	w.change(func() { m.spare.Store(false) })
}

// found is "consul init" on the first server.
func (w *world) found() {
	first := w.servers(dc1)[0]
	id, err := trust.Found(trust.Founder{Name: first.node, Datacenter: dc1.String(), Domain: "consul", Services: allowedServices()}, time.Now())
	w.onDisk(err)
	id.Management = rootToken
	w.install(first, &identity.EnrolResult{Identity: id, Primary: dc1.String()})
}

// enrolAll adds the other machines. Half of the seeds follow the guide, which invites all sites while there is only one server.
func (w *world) enrolAll() {
	guided := w.random.IntN(2) == 0
	enrolRest := func(dc model.Datacenter) {
		for _, m := range w.all(dc) {
			if m.enrolled == nil {
				w.admit(m, w.await)
			}
		}
	}
	for _, dc := range slices.Concat(w.layout.trusted(), w.layout.Linked) {
		if dc != dc1 {
			w.foundSite(dc)
		}
		if !guided {
			enrolRest(dc)
		}
	}
	for dc := range w.layout.datacenters() {
		enrolRest(dc)
	}
}

// foundSite enrols the first server of a datacenter or a branch.
func (w *world) foundSite(dc model.Datacenter) {
	role := trust.NewDatacenter
	if w.layout.isBranch(dc) {
		role = trust.NewBranch
	}
	w.admitAs(w.servers(dc)[0], dc1, object{"Role": role, "Site": dc.String()}, w.await)
	if role == trust.NewBranch {
		w.grantLocalRights(dc)
	}
}

// admit invites and enrols a further machine of a site. repeat runs each command until it succeeds.
func (w *world) admit(m *machine, repeat func(try func() error)) {
	role := trust.Client
	if m.Server {
		role = trust.Server
		w.takeImages(m.DC)
		w.changesServers(m.DC.String())
	}
	w.admitAs(m, m.DC, object{"Role": role}, repeat)
}

func (w *world) admitAs(m *machine, host model.Datacenter, invitation object, repeat func(try func() error)) {
	invitation["Services"] = allowedServices()
	w.install(m, w.inviteAndEnrol(m, host, invitation, repeat))
}

// inviteAndEnrol creates an invitation in a datacenter, and returns the result of "consul enroll" on a machine.
func (w *world) inviteAndEnrol(m *machine, host model.Datacenter, invitation object, repeat func(func() error)) *identity.EnrolResult {
	a, at := identity.Application{Name: m.node, Key: w.newKey()}, w.servers(host)[0]
	repeat(func() (err error) {
		a.Code, err = w.invite(at, invitation)
		return err
	})
	var e *identity.EnrolResult
	repeat(func() error {
		return w.attempt(w.t.Context(), "enroll", m, "invitation "+a.Code.ID(), func(ctx context.Context) (err error) {
			e, err = identity.Enrol(ctx, m.host.Dial, a)
			return err
		})
	})
	return e
}

// grantLocalRights gives a branch local tokens for the operator's commands, because no global token may be typed there.
func (w *world) grantLocalRights(dc model.Datacenter) {
	management := []object{{"Name": "global-management"}}
	var first struct{ SecretID string } // the hub passes on no chosen secret
	w.decode(w.must(w.servers(w.layout.Hub)[0], http.MethodPut, "/v1/acl/token?dc="+dc.String(), object{"Local": true, "Policies": management}), &first)
	create := func(secret string, token object) {
		token["Local"], token["SecretID"] = true, localSecret(dc, secret)
		w.await(func() error {
			if reply := request(w.t.Context(), w.servers(dc)[0].agent, first.SecretID, http.MethodPut, "/v1/acl/token", token); reply.Code != http.StatusOK {
				return fmt.Errorf("%s takes no local token: %d %s", dc, reply.Code, reply.Body)
			}
			return nil
		})
	}
	create(rootToken, object{"Policies": management})
	for i, r := range allRights() {
		create(r.secret(), object{"Policies": []object{{"Name": fmt.Sprint("rights-", i)}}})
	}
}

// localSecret returns what the operator types at a branch instead of one of the global tokens for commands. Other secrets stay.
func localSecret(branch model.Datacenter, secret string) string {
	if secret != rootToken && !slices.ContainsFunc(allRights(), func(r rights) bool { return r.secret() == secret }) {
		return secret
	}
	return fmt.Sprintf("%08d", branch) + secret[8:]
}

// acceptsEnrolled reports whether the DNS token of an enrolled machine gives it the names of a datacenter. Only the servers
// outside branches have a global token; the others ask through their own servers. The caller holds w.mu.
func (w *world) acceptsEnrolled(m *machine, dc model.Datacenter) bool {
	has := func(dc model.Datacenter) bool {
		end, replaced := w.truth[dc].ends[m.dnsSecret]
		return w.truth[dc].tokens[m.dnsSecret] && (!replaced || time.Until(end) > sceneInterval) // the scene holds until the next one
	}
	if !m.Server || w.layout.isBranch(m.DC) {
		return has(m.DC)
	}
	if w.layout.isBranch(dc) {
		dc = w.layout.Hub
	}
	return has(dc) && has(w.truth[dc].primary)
}
