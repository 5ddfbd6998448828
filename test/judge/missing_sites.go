package judge

import (
	"fmt"
	"slices"

	"consul.internal/agent/identity"
	"consul.internal/gossip"
	"consul.internal/model/condition"
	"consul.internal/model/trust"
)

// This file has the sites that are enrolled and have no server: an operator has given up the enrolment, or a rebuild has undone the
// revocation. The status must report such a site until the operator has repeated the command.

// abandonSite enrols the first server of a site. The reply is lost, and the operator gives up.
func (w *world) abandonSite() {
	if len(w.runningExtras()) >= maxExtras {
		return
	}
	x, invitation := w.newExtraSite()
	w.await(func() (err error) {
		x.code, err = w.invite(w.servers(x.DC)[0], invitation)
		return err
	})
	x.DC = datacenterNamed(x.code.Datacenter)
	_, err := identity.Enrol(w.t.Context(), x.host.Dial, identity.Application{Code: x.code, Name: x.Name, Key: x.key})
	w.note("FAULT   the reply to the enrolment of %s is lost; its error: %v", x, err)
	w.sleep(1, 20)
}

// settleMissingSites demands the finding for each site that an unfinished command has left without a server, and finishes the command.
func (w *world) settleMissingSites() {
	for _, x := range w.enrolment.extras {
		abandoned, unrevoked := x.code != nil && x.enrolled == nil, x.revokedIn > 0 && !x.revoked
		if !x.role.FoundsSite() || (!abandoned && !unrevoked) || !w.isMissing(x) {
			continue
		}
		w.by(Status, w.now()+followLimit, func() error {
			if s := w.status(w.primary); !s.reports(condition.SiteMissing.Code, x.site()) && w.isMissing(x) {
				return fmt.Errorf("%s is enrolled and has no server, but %s reports only %v", x.site(), w.primary, s.Problems)
			}
			w.countJudged(missingSite)
			return nil
		})
		if unrevoked {
			w.revokeAgain(x)
		} else {
			w.finishEnrolment(x)
		}
	}
}

// missingSite is no promise of its own. It lets a kept plan demand that the run has met such a site.
const missingSite Promise = "missing site"

// isMissing reports whether the primary datacenter lists the site of x as enrolled, and knows no server of it.
func (w *world) isMissing(x *extra) bool {
	at := w.servers(w.primary)[0]
	listed := slices.ContainsFunc(w.identityOf(at).Ledger.Sites(), func(s trust.Site) bool { return s.Datacenter == x.site() })
	return listed && !slices.ContainsFunc(w.wanMembers(at.agent), func(m wanMember) bool {
		return m.Name == x.Name+"."+x.site() && m.Status != int(gossip.StatusLeft)
	})
}

// finishEnrolment repeats the enrolment of a site that the servers have recorded. If that is impossible, it revokes the site.
func (w *world) finishEnrolment(x *extra) {
	w.giveUpOutdated()
	if x.code != nil && x.refusal == nil {
		w.await(func() error { return w.tryEnrolment(w.t.Context(), x, commandLimit) })
	}
	if x.code != nil && x.enrolled == nil {
		w.removeIfKnown("revoke", w.servers(w.primary)[0], revocationOf(x))
	}
}
