package judge

import (
	"errors"
	"strings"
	"testing"
	"time"

	"consul.internal/model/trust"
	"consul.internal/test/judge/model"
)

// TestExemptions checks that a run accepts and counts a case inside each of its exemptions, and is strict just outside it.
func TestExemptions(t *testing.T) {
	// lacks reports whether the ledger accepts that an object lacks its acknowledged write.
	lacks := func(w *world, e entry, reports ...report) bool {
		e.kind, e.name, e.settled.value = &objectKind{scope: global}, "object", "v1v"
		e.write, e.acknowledged, e.through = &write{value: "v2v"}, true, &machine{}
		broken, _ := w.judgeEntry(&e, "v1v", reports)
		return broken == ""
	}
	either := func(inside bool, in, out string) string { return map[bool]string{true: in, false: out}[inside] }
	name := &model.Name{Targets: []model.Target{{DC: dc2}}}
	accepts := map[model.Exemption]func(w *world, inside bool) bool{
		model.Confirmation: func(w *world, inside bool) bool {
			server := trust.Claims{Servers: map[string]*trust.Machine{"s": {Site: trust.Site{Datacenter: "dc2"}}}}
			w.enrolment.orders.changedSites = []string{either(inside, "dc2", "dc3")}
			withoutRoot := w.mayConfirm(server)
			w.enrolment.orders.roots++
			if withoutRoot || w.mayConfirm(trust.Claims{Root: "rival"}) || w.mayConfirm(trust.Claims{RevokedSites: map[string]time.Time{"x": {}}}) {
				t.Error("mayConfirm accepts a claim that no step has caused")
			}
			confirms := w.mayConfirm(server)
			w.enrolment.orders.revokeSite("dc2")
			if server.RevokedSites = map[string]time.Time{"x": {}}; !w.enrolment.orders.explain(server) {
				t.Error("the revocation of a site does not explain that of its server")
			}
			return confirms
		},
		model.EmptyDatacenter: func(w *world, inside bool) bool {
			w.empty[dc2], w.empty[dc3] = inside, true
			return !w.judges(&machine{token: sharedToken}, name)
		},
		model.FormerPrimary: func(w *world, inside bool) bool {
			refusal := errors.New(either(inside, "dc2 has become the primary datacenter", "the invitation has expired"))
			return w.isFromFormerPrimary(&extra{role: trust.NewBranch, refusal: refusal})
		},
		model.OnlyEntry: func(w *world, inside bool) bool {
			return w.lacksOnlyEntry(errors.New("it has never copied the config entries of dc3"), map[bool]int{false: 1}[inside])
		},
		model.GlobalTokenAtBranch: func(w *world, inside bool) bool {
			w.layout = &Layout{Enrolled: true, Linked: []model.Datacenter{dc2}}
			return w.isRightVerdict(&machine{Agent: model.Agent{DC: dc2}}, !inside, inside)
		},
		model.LastingFault: func(w *world, inside bool) bool {
			w.zoneless[dc2] = true
			return w.outlastsRound("replication of " + either(inside, "DNS zones", "tokens") + " from dc1 fails")
		},
		model.LostWrite: func(w *world, inside bool) bool { return lacks(w, entry{exempt: inside}) },
		model.NewerClient: func(w *world, inside bool) bool {
			return w.mayBeUnrecorded(&extra{role: trust.Client, missedBackup: inside}, errors.New("run consul tls ca replace"))
		},
		model.OutsideWait: func(w *world, inside bool) bool {
			began := waitScope{members: []*machine{{}}}
			if m := began.members[0]; w.isOutsideReport(m, lookup{}, began) { // it is no member now
				t.Error("isOutsideReport excuses a machine that was a member when the asking began")
			}
			w.truth[dc2].epoch++
			if inside {
				w.truth[dc1].epoch++
			}
			return w.isOutsideWait(began.members[0], dc1, began)
		},
		model.NewerSite: func(w *world, inside bool) bool {
			return w.mayDenySite(&extra{invitedIn: -1}, false) || w.mayDenySite(new(extra), !inside)
		},
		model.NoDNSToken: func(w *world, inside bool) bool {
			now := setup{token: either(inside, "", sharedToken)}
			unasked, forwards := !w.judges(&machine{token: now.token}, name), w.judgeOutside(true, recursorIP, now, &now) == ""
			if unasked != forwards {
				t.Errorf("with the token %q: not asked: %t; may forward a private name: %t", now.token, unasked, forwards)
			}
			return unasked
		},
		model.NoZoneList: func(w *world, inside bool) bool {
			known := setup{token: sharedToken}
			now := known
			if inside {
				now.disks++
			}
			return w.judgeOutside(true, recursorIP, now, &known) == ""
		},
		model.PartlyUndone: func(w *world, inside bool) bool { return lacks(w, entry{mayGoBack: inside}) },
		model.RivalSerials: func(w *world, inside bool) bool {
			w.serials.jumped = map[model.Datacenter]bool{dc1: true}
			alone := w.mayReuseSerial(true)
			w.serials.jumped[dc2] = true
			return alone || w.mayReuseSerial(inside)
		},
		model.SavedWrite: func(w *world, inside bool) bool {
			var r report
			w.decode([]byte(`{"Changes": [{"ID": "object", "Object": "v2v"}]}`), &r)
			w.ledger.lossless = !inside
			return lacks(w, entry{}, r)
		},
		model.Undone: func(w *world, inside bool) bool {
			w.ledger.restored[dc1] = inside
			return lacks(w, entry{})
		},
	}
	if len(accepts) != len(model.RunExemptions()) {
		t.Errorf("%d exemptions have cases, and the table has %d", len(accepts), len(model.RunExemptions()))
	}
	for _, e := range model.RunExemptions() {
		if accepts[e.Name] == nil {
			t.Errorf("%q has no pair of cases", e.Name)
			continue
		}
		for _, inside := range []bool{true, false} {
			w := new(world)
			if got, uses := accepts[e.Name](w, inside), w.counts.Exempted[e.Name]; got != inside || (uses > 0) != inside {
				t.Errorf("%q, inside: %t: accepted: %t, with %d uses", e.Name, inside, got, uses)
			}
		}
	}
}

func TestCountsListAllExemptions(t *testing.T) {
	var c Counts
	c.Add(Counts{Exempted: map[model.Exemption]int{model.Leaving: 3}})
	for _, e := range model.Exemptions() {
		want := " 0  " + string(e.Name) + "\n"
		if e.Name == model.Leaving {
			want = " 3  " + string(e.Name) + "\n"
		}
		if !strings.Contains(c.String(), want) {
			t.Errorf("the report lacks the line %q", want)
		}
	}
}
