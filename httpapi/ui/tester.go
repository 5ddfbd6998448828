package ui

import (
	"cmp"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/rpc"
)

// grantIndex indexes all policies and roles by ID. It implements acl.Finder.
type grantIndex struct {
	policies map[string]*acl.Policy
	roles    map[string]*acl.Role
}

func (g grantIndex) FindPolicy(id string) *acl.Policy { return g.policies[id] }
func (g grantIndex) FindRole(id string) *acl.Role     { return g.roles[id] }

func readGrants(c *call, pg *page) (grantIndex, error) {
	g := grantIndex{map[string]*acl.Policy{}, map[string]*acl.Role{}}
	policies, err := readLive(c, pg, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: c.options()})
	if err != nil {
		return g, err
	}
	roles, err := readLive(c, pg, rpc.ACLRoleList, &rpc.ACLListRequest{ReadOptions: c.options()})
	if err != nil {
		return g, err
	}
	for _, p := range policies.Policies {
		g.policies[p.ID] = p
	}
	for _, r := range roles.Roles {
		g.roles[r.ID] = r
	}
	return g, nil
}

// question holds the state of the ACL tester's form.
type question struct {
	acl.Permission
	Asked               bool
	Resources, Accesses []choice
}

func questionOf(c *call) (question, error) {
	resource, access := cmp.Or(c.q.Get("resource"), "key"), cmp.Or(c.q.Get("access"), "write")
	q := question{Asked: c.q.Has("resource"), Accesses: choices(access, "read", "read", "write", "write")}
	q.Access = map[string]acl.Access{"read": acl.Read, "write": acl.Write}[access]
	known := false
	for _, r := range []acl.Resource{acl.Key, acl.Service, acl.Node, acl.Session, acl.Intention,
		acl.Query, acl.DNSZone, acl.Event, acl.Agent, acl.ACL, acl.Operator, acl.Mesh, acl.Keyring} {
		q.Resources = append(q.Resources, choice{r.String(), r.String(), r.String() == resource})
		if r.String() == resource {
			q.Resource, known = r, true
		}
	}
	if !known || q.Access == acl.None {
		return q, fault.Newf(fault.Invalid, "The tester needs a resource such as \"key\", and the access \"read\" or \"write\".")
	}
	if q.Resource >= acl.Agent { // the resources before acl.Agent are unnamed
		q.Name = c.q.Get("name")
	}
	return q, nil
}

// verdict records whether a token has the tested permission, and why.
type verdict struct {
	Allowed bool
	Why     string
}

// decider returns a function that evaluates p against a token's grants. The function caches
// parsed rules across calls.
func (c *call) decider(p acl.Permission) func(acl.Grants) verdict {
	parsed := map[[2]string]*acl.Rules{}
	// ask reports whether rules allow p, and whether any rule applies to p at all.
	ask := func(rules *acl.Rules) (allowed, ruled bool) {
		a := acl.NewAuthorizer(rules, acl.Options{})
		allowed = a.Allowed(p.Resource, p.Name, p.Access)
		return allowed, allowed || (p.Resource != acl.ACL && !a.WithDefault(true).Allowed(p.Resource, p.Name, p.Access))
	}
	return func(g acl.Grants) verdict {
		var all []*acl.Rules
		by := map[bool][]string{}
		for _, policy := range g.Policies {
			if !policy.AppliesIn(c.dc) {
				continue
			}
			key := [2]string{policy.ID, policy.Rules} // include the ID, because a built-in policy's ID can add implicit rules
			rules := parsed[key]
			if rules == nil {
				var err error
				if rules, err = policy.Parse(); err != nil {
					return verdict{false, "the invalid policy " + policy.Name}
				}
				if !isSynthetic(policy) { // each identity has rules of its own, which would fill the memory
					parsed[key] = rules
				}
			}
			all = append(all, rules)
			if allowed, ruled := ask(rules); ruled {
				by[allowed] = append(by[allowed], policyTitle(policy))
			}
		}
		if allowed, ruled := ask(acl.Merge(all...)); ruled {
			return verdict{allowed, strings.Join(by[allowed], ", ")}
		}
		return verdict{p.Resource != acl.ACL && c.Settings().DefaultAllow(), "no rule applies, so the default policy decides"}
	}
}

func isSynthetic(p *acl.Policy) bool { return strings.HasPrefix(p.Name, "synthetic-policy-") }

// policyTitle returns a display name for p, which may be a synthetic policy generated for an
// identity or a template.
func policyTitle(p *acl.Policy) string {
	if isSynthetic(p) {
		return "an identity or template"
	}
	return "policy " + p.Name
}

type testerRow struct {
	aclRow
	verdict
}

type testerData struct {
	pager
	Question question
	Rows     []testerRow
	Total    int
}

// tester loads the ACL tester page, which lists the tokens that have a given permission.
func tester(c *call, pg *page) (err error) {
	d := &testerData{}
	pg.Data, pg.template = d, "tester"
	if d.Question, err = questionOf(c); err != nil {
		return err
	}
	if !d.Question.Asked { // the first page shows whether the visitor may read tokens
		_, err := readLive(c, pg, rpc.ACLTokenList, &rpc.ACLTokenListRequest{ReadOptions: c.options(), Paged: true})
		return err
	}
	index, err := readGrants(c, pg)
	if err != nil {
		return err
	}
	decide := c.decider(d.Question.Permission)
	rows := newFirstRows(c, pg, itemsPerPage, func(r testerRow, _ string) string { return r.Title() })
	err = eachToken(c, pg, func(t *acl.Token) {
		d.Total++
		if v := decide(t.Grants(index)); v.Allowed {
			rows.add(testerRow{tokenRow(t), v})
		}
	})
	if err != nil {
		d.Total = 0
		return err
	}
	d.Rows, d.pager = rows.page()
	return nil
}

// rights describes the effective permissions of a token or role.
type rights struct {
	pager
	Question question
	Verdict  verdict
	Rules    []pair // each policy's title and rules
}

func readRights(c *call, pg *page, t *acl.Token) (*rights, error) {
	q, err := questionOf(c)
	if err != nil {
		return nil, err
	}
	index, err := readGrants(c, pg)
	if err != nil {
		return nil, err
	}
	grants := t.Grants(index)
	r := &rights{Question: q, Verdict: c.decider(q.Permission)(grants)}
	for _, p := range grants.Policies {
		if p.AppliesIn(c.dc) {
			r.Rules = append(r.Rules, pair{policyTitle(p), shorten(strings.TrimSpace(p.Rules), outputLong)})
		}
	}
	r.Rules, r.pager = paginate(c, r.Rules, checksShown)
	return r, nil
}
