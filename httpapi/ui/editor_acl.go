package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/internal/shape"
	"consul.internal/rpc"
)

// maxOptions is the maximum number of policies or roles to show as checkboxes.
const maxOptions = 60

// accessDraft returns a draft with the fields common to tokens, policies and roles filled in.
func accessDraft(c *call, noun string, remove rpc.Method[rpc.ACLDeleteRequest, rpc.Empty]) *draft {
	return &draft{
		Noun: noun, Back: c.r.URL.EscapedPath(), list: c.link(c.dc, "acls", c.part(1)),
		endpoint: "/v1/acl/" + noun + "/" + c.part(2), primary: true,
		remove: func() error {
			_, err := rpc.Call(c.r.Context(), c.Caller, remove,
				&rpc.ACLDeleteRequest{ACLWrite: rpc.ACLWrite{Target: c.target()}, ID: c.part(2)})
			return err
		},
	}
}

func policyDraft(c *call) (*draft, error) {
	p := acl.Policy{Rules: "# key_prefix \"app/\" { policy = \"write\" }\n# service \"web\" { policy = \"read\" }\n"}
	if id := c.part(2); id != "" {
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLPolicyGet, &rpc.ACLGetRequest{ReadOptions: c.current(), ID: id})
		if err != nil || out.Policy == nil {
			return nil, cmp.Or(err, missing("This policy does not exist."))
		}
		p = *out.Policy
	}
	d := accessDraft(c, "policy", rpc.ACLPolicyDelete)
	d.Name, d.Index, d.Fields = p.Name, p.ModifyIndex, []field{
		{Name: "name", Label: "Name", Value: p.Name},
		{Name: "description", Label: "Description", Value: p.Description},
		{Name: "value", Label: "Rules", Hint: "HCL or JSON", Kind: "code", Value: p.Rules},
		{Name: "datacenters", Label: "Datacenters", Hint: "separated by commas; empty for all", Value: strings.Join(p.Datacenters, ", ")},
	}
	d.save = func(f url.Values) (string, error) {
		p.Name, p.Description, p.Rules, p.Datacenters = strings.TrimSpace(f.Get("name")),
			f.Get("description"), string(valueOf(f)), words(f["datacenters"]...)
		if err := c.checkRules(p.Rules); err != nil {
			return "", err
		}
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLPolicySet,
			&rpc.ACLPolicySetRequest{ACLWrite: rpc.ACLWrite{Target: c.target()}, Set: p})
		if err != nil {
			return "", err
		}
		out.Warnings.AddTo(c.w.Header())
		return c.link(c.dc, "acls", "policies", out.Policy.ID), nil
	}
	return d, nil
}

// checkRules parses rules, so that the editor can show the line of a syntax error. Parsing is costly, so checkRules skips it for
// users without acl:write. The server rejects their writes anyway.
func (c *call) checkRules(rules string) error {
	if err := shape.Rules(rules); err != nil || !c.Settings().ACLs || !c.allowed(acl.ACL, "", acl.Write) {
		return err
	}
	_, err := acl.Parse(rules)
	return fault.With(fault.Invalid, err)
}

func roleDraft(c *call) (*draft, error) {
	var r acl.Role
	if id := c.part(2); id != "" {
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLRoleGet, &rpc.ACLGetRequest{ReadOptions: c.current(), ID: id})
		if err != nil || out.Role == nil {
			return nil, cmp.Or(err, missing("This role does not exist."))
		}
		r = *out.Role
	}
	d := accessDraft(c, "role", rpc.ACLRoleDelete)
	d.Name, d.Index, d.Fields = r.Name, r.ModifyIndex, append([]field{
		{Name: "name", Label: "Name", Value: r.Name},
		{Name: "description", Label: "Description", Value: r.Description},
		linkField(c, "policies", r.Policies),
	}, identityFields(r.ServiceIdentities, r.NodeIdentities)...)
	d.save = func(f url.Values) (string, error) {
		r.Name, r.Description, r.Policies = strings.TrimSpace(f.Get("name")), f.Get("description"), linksOf(f["policies"])
		r.ServiceIdentities, r.NodeIdentities = identitiesOf(f, c.dc)
		r.TemplatedPolicies = slices.Clone(r.TemplatedPolicies) // an in-process server would modify the shared slice
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLRoleSet,
			&rpc.ACLRoleSetRequest{ACLWrite: rpc.ACLWrite{Target: c.target()}, Set: r})
		if err != nil {
			return "", err
		}
		return c.link(c.dc, "acls", "roles", out.Role.ID), nil
	}
	return d, nil
}

func tokenDraft(c *call) (*draft, error) {
	in := &rpc.ACLTokenSetRequest{ACLWrite: rpc.ACLWrite{Target: c.target()}, Update: c.part(2) != ""}
	t := &in.Set
	if in.Update {
		out, err := rpc.Call(c.r.Context(), c.Caller, rpc.ACLTokenGet,
			&rpc.ACLTokenGetRequest{ReadOptions: c.current(), Accessor: c.part(2)})
		if err != nil || out.Token == nil {
			return nil, cmp.Or(err, missing("This token does not exist."))
		}
		*t = *out.Token
	}
	d := accessDraft(c, "token", rpc.ACLTokenDelete)
	d.primary = in.Update && !t.Local
	d.Name, d.Index, d.Fields = tokenRow(t).Title(), t.ModifyIndex, append([]field{
		{Name: "description", Label: "Description", Value: t.Description},
		linkField(c, "policies", t.Policies), linkField(c, "roles", t.Roles),
	}, identityFields(t.ServiceIdentities, t.NodeIdentities)...)
	if !in.Update {
		d.Fields = slices.Insert(d.Fields, 1, field{
			Name: "value", Label: "Rules", Kind: "code",
			Hint: `optional; they become a new policy. For example: key_prefix "app/" { policy = "read" }`,
		})
		d.Fields = append(d.Fields,
			field{
				Name: "scope", Label: "Scope", Hint: "a local token is valid in " + c.dc + " only",
				Kind: "one", Options: []string{"global", "local"}, Value: "global",
			},
			field{Name: "ttl", Label: "Expires after", Hint: "such as 8h; empty for never"})
	}
	d.save = func(f url.Values) (_ string, err error) {
		t.SecretID, t.Description, t.Policies, t.Roles = "", f.Get("description"), linksOf(f["policies"]), linksOf(f["roles"])
		t.ServiceIdentities, t.NodeIdentities = identitiesOf(f, c.dc)
		t.TemplatedPolicies = slices.Clone(t.TemplatedPolicies) // an in-process server would modify the shared slice
		t.Local = t.Local || f.Get("scope") == "local"
		if in.TTL, err = time.ParseDuration(cmp.Or(strings.TrimSpace(f.Get("ttl")), "0")); err != nil {
			return "", fault.Newf(fault.Invalid, "\"Expires after\" must be a duration such as 30m or 8h")
		}
		out, err := setToken(c, in, string(valueOf(f)))
		if err != nil {
			return "", err
		}
		if !in.Update {
			d.Secret = out.Token.SecretID
		}
		return c.link(c.dc, "acls", "tokens", out.Token.AccessorID), nil
	}
	return d, nil
}

// setToken writes a token. If rules is not empty, it first creates a policy from the rules,
// named after the token's description, and links the token to that policy.
func setToken(c *call, in *rpc.ACLTokenSetRequest, rules string) (*rpc.ACLTokenReply, error) {
	ctx := c.r.Context()
	if strings.TrimSpace(rules) == "" {
		return rpc.Call(ctx, c.Caller, rpc.ACLTokenSet, in)
	}
	if err := c.unblocked("/v1/acl/policy"); err != nil {
		return nil, err
	}
	if err := c.checkRules(rules); err != nil {
		return nil, err
	}
	name := strings.Join(regexp.MustCompile(`\w+`).FindAllString(shorten("token "+in.Set.Description, shortText), -1), "-")
	made, err := rpc.Call(ctx, c.Caller, rpc.ACLPolicySet,
		&rpc.ACLPolicySetRequest{ACLWrite: in.ACLWrite, Set: acl.Policy{Name: name, Rules: rules}})
	if err != nil {
		return nil, fmt.Errorf("could not create the policy %q, which is named after the description: %w", name, err)
	}
	made.Warnings.AddTo(c.w.Header())
	in.Set.Policies = append(in.Set.Policies, acl.Link{ID: made.Policy.ID})
	out, err := rpc.Call(ctx, c.Caller, rpc.ACLTokenSet, in)
	if err != nil {
		if _, left := rpc.Call(ctx, c.Caller, rpc.ACLPolicyDelete,
			&rpc.ACLDeleteRequest{ACLWrite: rpc.ACLWrite{Target: c.target()}, ID: made.Policy.ID}); left != nil {
			err = fmt.Errorf("%w; the new policy %q remains", err, name)
		}
	}
	return out, err
}

// linkField returns the form field for selecting policies or roles: checkboxes if there are few
// to choose from, and a text input otherwise.
func linkField(c *call, kind string, links []acl.Link) field {
	var names []string
	for _, l := range links {
		names = append(names, l.Name)
	}
	slices.Sort(names)
	f := field{Name: kind, Label: accessTitle(kind), Hint: "names, separated by commas", Value: strings.Join(names, ", ")}
	var all []aclRow
	err := eachAccessRow(c, new(page), kind, func(r aclRow) { all = append(all, r) })
	for _, row := range all {
		names = append(names, row.Name)
	}
	if err == nil && len(all) <= maxOptions && len(strings.Join(names, "")) <= maxOptions*shortText/2 {
		slices.Sort(names)
		f.Kind, f.Hint, f.Options = "many", "", slices.Compact(names)
	}
	return f
}

func linksOf(names []string) (links []acl.Link) {
	for _, name := range words(names...) {
		links = append(links, acl.Link{Name: name})
	}
	return links
}

func identityFields(services []acl.ServiceIdentity, nodes []acl.NodeIdentity) []field {
	var s, n []string
	for _, id := range services {
		s = append(s, strings.Join(append([]string{id.ServiceName}, id.Datacenters...), ":"))
	}
	for _, id := range nodes {
		n = append(n, id.NodeName+":"+id.Datacenter)
	}
	return []field{
		{Name: "services", Label: "Service identities", Hint: "such as web, db:dc1:dc2", Value: strings.Join(s, ", ")},
		{Name: "nodes", Label: "Node identities", Hint: "such as host-1, host-2:dc2", Value: strings.Join(n, ", ")},
	}
}

func identitiesOf(f url.Values, dc string) (services []acl.ServiceIdentity, nodes []acl.NodeIdentity) {
	for _, word := range words(f["services"]...) {
		parts := strings.Split(word, ":")
		services = append(services, acl.ServiceIdentity{ServiceName: parts[0], Datacenters: parts[1:]})
	}
	for _, word := range words(f["nodes"]...) {
		name, in, _ := strings.Cut(word, ":")
		nodes = append(nodes, acl.NodeIdentity{NodeName: name, Datacenter: cmp.Or(in, dc)})
	}
	return services, nodes
}
