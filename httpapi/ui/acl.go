package ui

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/memory"
	"consul.internal/rpc"
)

// aclRow is a row in the list of tokens, policies or roles.
type aclRow struct {
	ID, Name, Description string
	Links                 []string
	Note                  string
}

// Title returns the row's display name, which is also its sort key.
func (r aclRow) Title() string { return cmp.Or(r.Name, r.Description, r.ID) }

type accessData struct {
	filters
	pager
	Kind     string // tokens, policies or roles
	Off      bool
	Rows     []aclRow
	Total    int
	Machines machineFold
}

// linked returns display names for the policies, roles and identities attached to a token or role.
func linked(policies, roles []acl.Link, services []acl.ServiceIdentity,
	nodes []acl.NodeIdentity, templated []acl.TemplatedPolicy) (out []string) {
	for _, l := range policies {
		out = append(out, l.Name)
	}
	for _, l := range roles {
		out = append(out, "role "+l.Name)
	}
	for _, s := range services {
		out = append(out, "service "+s.ServiceName)
	}
	for _, n := range nodes {
		out = append(out, "node "+n.NodeName)
	}
	for _, t := range templated {
		out = append(out, t.TemplateName)
	}
	return out
}

func tokenRow(t *acl.Token) aclRow {
	row := aclRow{
		ID: t.AccessorID, Name: t.Name, Description: t.Description,
		Links: linked(t.Policies, t.Roles, t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies),
	}
	var notes []string
	if t.Local {
		notes = append(notes, "local")
	}
	if t.ExpirationTime != nil {
		notes = append(notes, "until "+when(*t.ExpirationTime))
	}
	if t.AuthMethod != "" {
		notes = append(notes, strings.TrimSpace(t.Name+" by "+t.AuthMethod))
	}
	row.Note = strings.Join(notes, ", ")
	return row
}

// accessSections returns the tabs of the ACL section.
func accessSections() []section {
	return []section{{"acls/tokens", "Tokens"}, {"acls/policies", "Policies"}, {"acls/roles", "Roles"}, {"acls/tester", "Tester"}}
}

func accessTitle(kind string) string { return strings.ToUpper(kind[:1]) + kind[1:] }

// eachAccessRow calls visit with the row of each object of the given kind: "tokens", "policies" or "roles".
func eachAccessRow(c *call, pg *page, kind string, visit func(aclRow)) error {
	switch kind {
	case "tokens":
		return eachToken(c, pg, func(t *acl.Token) { visit(tokenRow(t)) })
	case "policies":
		out, err := readLive(c, pg, rpc.ACLPolicyList, &rpc.ACLListRequest{ReadOptions: c.options()})
		if err != nil {
			return err
		}
		for _, p := range out.Policies {
			visit(aclRow{ID: p.ID, Name: p.Name, Description: p.Description, Links: p.Datacenters})
		}
	case "roles":
		out, err := readLive(c, pg, rpc.ACLRoleList, &rpc.ACLListRequest{ReadOptions: c.options()})
		if err != nil {
			return err
		}
		for _, r := range out.Roles {
			visit(aclRow{ID: r.ID, Name: r.Name, Description: r.Description,
				Links: linked(r.Policies, nil, r.ServiceIdentities, r.NodeIdentities, r.TemplatedPolicies)})
		}
	}
	return nil
}

// accessList loads the list of tokens, policies or roles. It never shows secrets.
func accessList(c *call, pg *page) error {
	d := &accessData{filters: filtersOf(c), Kind: c.part(1)}
	pg.Data = d
	pg.Title = accessTitle(d.Kind)
	if !c.Settings().ACLs {
		d.Off, pg.static = true, true
		return nil
	}
	if d.Kind == "tester" {
		return tester(c, pg)
	}
	pg.MayWrite = c.allowed(acl.ACL, "", acl.Write)
	var ofMachines map[string]bool
	if d.Kind == "tokens" && d.Search == "" {
		ofMachines, d.Machines.Shown = machineTokens(c, pg), c.showsMachines()
	}
	rows := newFirstRows(c, pg, itemsPerPage/2, func(r aclRow, column string) string {
		if column == "id" {
			return r.ID
		}
		return r.Title()
	})
	err := eachAccessRow(c, pg, d.Kind, func(r aclRow) {
		if d.Total++; ofMachines[r.ID] {
			d.Machines.Count++
		}
		isFolded := ofMachines[r.ID] && !d.Machines.Shown
		if !isFolded && (matches(d.Search, r.ID, r.Name, r.Description) || matches(d.Search, r.Links...)) {
			rows.add(r)
		}
	})
	if err != nil {
		d.Total, d.Machines = 0, machineFold{}
		return err
	}
	d.Rows, d.pager = rows.page()
	for i := range d.Rows {
		if r := &d.Rows[i]; len(r.Links) > tagsShown {
			r.Links = append(slices.Clone(r.Links[:tagsShown]), "…")
		}
	}
	return nil
}

type oneAccessData struct {
	Kind     string
	Token    *acl.Token
	Policy   *acl.Policy
	Role     *acl.Role
	Policies []acl.Link
	Roles    []acl.Link
	Others   []string // identities and templated policies
	Rules    string
	Rights   *rights // effective permissions; set only for tokens and roles
}

// accessItem loads one token, policy or role.
func accessItem(c *call, pg *page) error {
	d := &oneAccessData{Kind: c.part(1)}
	id := c.part(2)
	pg.Data, pg.Title, pg.MayWrite = d, id, c.allowed(acl.ACL, "", acl.Write)
	opts := c.options()
	switch d.Kind {
	case "tokens":
		out, err := readLive(c, pg, rpc.ACLTokenGet, &rpc.ACLTokenGetRequest{ReadOptions: opts, Accessor: id})
		if err != nil {
			return err
		}
		if d.Token = out.Token; d.Token == nil {
			return missing("This token does not exist.")
		}
		d.Policies, d.Roles = d.Token.Policies, d.Token.Roles
		d.Others = linked(nil, nil, d.Token.ServiceIdentities, d.Token.NodeIdentities, d.Token.TemplatedPolicies)
		pg.Title = cmp.Or(d.Token.Description, d.Token.AccessorID)
		d.Rights, err = readRights(c, pg, d.Token)
		return err
	case "policies":
		out, err := readLive(c, pg, rpc.ACLPolicyGet, &rpc.ACLGetRequest{ReadOptions: opts, ID: id})
		if err != nil {
			return err
		}
		if d.Policy = out.Policy; d.Policy == nil {
			return missing("This policy does not exist.")
		}
		d.Rules, pg.Title = shorten(d.Policy.Rules, c.limit(maxShownText)), d.Policy.Name
	case "roles":
		out, err := readLive(c, pg, rpc.ACLRoleGet, &rpc.ACLGetRequest{ReadOptions: opts, ID: id})
		if err != nil {
			return err
		}
		if d.Role = out.Role; d.Role == nil {
			return missing("This role does not exist.")
		}
		d.Policies, pg.Title = d.Role.Policies, d.Role.Name
		d.Others = linked(nil, nil, d.Role.ServiceIdentities, d.Role.NodeIdentities, d.Role.TemplatedPolicies)
		d.Rights, err = readRights(c, pg, &acl.Token{Roles: []acl.Link{{ID: d.Role.ID}}})
		return err
	default:
		return missing("This page does not exist.")
	}
	return nil
}

// eachToken calls visit for every token. It holds only one page of the list at a time, because a client agent has little memory.
func eachToken(c *call, pg *page, visit func(*acl.Token)) error {
	in := rpc.ACLTokenListRequest{ReadOptions: c.options(), Paged: true}
	first, err := readLive(c, pg, rpc.ACLTokenList, new(in))
	if err != nil {
		return err
	}
	const batch = 64
	visited := 0
	return rpc.EachToken(c.r.Context(), c.Caller, in, first, func(t *acl.Token) {
		if visited++; visited%batch == 0 {
			memory.AwaitCollector()
		}
		visit(t)
	})
}
