package acl

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/hclconf"
)

// indented returns v as indented JSON.
func indented(v any) string {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func printMethod(c *command.Command, m *api.ACLAuthMethod, meta bool) func() {
	return func() {
		c.Say("Name:          %s\nType:          %s", m.Name, m.Type)
		if m.DisplayName != "" {
			c.Say("DisplayName:   %s", m.DisplayName)
		}
		c.Say("Description:   %s", m.Description)
		if m.MaxTokenTTL > 0 {
			c.Say("MaxTokenTTL:   %s", m.MaxTokenTTL)
		}
		if m.TokenLocality != "" {
			c.Say("TokenLocality: %s", m.TokenLocality)
		}
		if meta {
			c.Say("Create Index:  %d\nModify Index:  %d", m.CreateIndex, m.ModifyIndex)
		}
		c.Say("Config:\n%s", command.Lines(indented(m.Config)))
	}
}

// methodFlags are the flags for the fields of an auth method.
type methodFlags struct {
	name, display, description, locality, config *string
	ttl                                          *time.Duration
	kubernetes                                   map[string]*string // -kubernetes-* flags, by auth method Config key
}

func newMethodFlags(c *command.Command) *methodFlags {
	return &methodFlags{
		name:        c.Flags.String("name", "", "Name of the auth method."),
		display:     c.Flags.String("display-name", "", "Name to show in user interfaces."),
		description: c.Flags.String("description", "", "Description."),
		locality:    c.Flags.String("token-locality", "", "Where its tokens are valid: local (this datacenter, the default) or global."),
		config:      c.Flags.String("config", "", "Configuration as JSON, @FILE, or - for standard input."),
		ttl:         c.LongDuration("max-token-ttl", 0, "Lifetime of the tokens it issues, such as 8h or 1d."),
		kubernetes: map[string]*string{
			"Host": c.Flags.String("kubernetes-host", "", "For type kubernetes: address of the Kubernetes API server."),
			"CACert": c.Flags.String("kubernetes-ca-cert", "",
				"For type kubernetes: certificate authority of the API server in PEM form, or @FILE."),
			"ServiceAccountJWT": c.Flags.String("kubernetes-service-account-jwt", "",
				"For type kubernetes: service account token for requests to the API server, or @FILE."),
		},
	}
}

// apply sets the fields of m whose flags are given.
func (f *methodFlags) apply(c *command.Command, m *api.ACLAuthMethod) error {
	for _, s := range []struct {
		flag *string
		to   *string
	}{{f.display, &m.DisplayName}, {f.description, &m.Description}, {f.locality, &m.TokenLocality}} {
		if *s.flag != "" {
			*s.to = *s.flag
		}
	}
	if *f.ttl != 0 {
		m.MaxTokenTTL = *f.ttl
	}
	if *f.config == "" {
		return f.applyKubernetes(c, m)
	}
	text, err := readValue(c, *f.config)
	if err != nil {
		return fmt.Errorf("Error loading configuration file: %w", err)
	}
	m.Config = nil
	err = json.Unmarshal([]byte(text), &m.Config)
	if name, file := strings.CutPrefix(*f.config, "@"); file || name == "-" {
		err = cmp.Or(hclconf.CheckJSON(name, []byte(text)), err)
	}
	if err != nil {
		return fmt.Errorf("Error parsing JSON for auth method config: %w%s", err, command.FileHint(*f.config))
	}
	return f.applyKubernetes(c, m)
}

// applyKubernetes sets the configuration keys of m whose -kubernetes flags are given.
func (f *methodFlags) applyKubernetes(c *command.Command, m *api.ACLAuthMethod) error {
	for key, flag := range f.kubernetes {
		if *flag == "" {
			continue
		}
		if m.Type != "kubernetes" {
			return fmt.Errorf("The -kubernetes flags are for auth methods of type kubernetes, but %q has type %s", m.Name, m.Type)
		}
		text, err := readValue(c, *flag)
		if err != nil {
			return fmt.Errorf("Error loading the Kubernetes %s: %w", key, err)
		}
		if key != "CACert" {
			text = strings.TrimSpace(text) // files end with a newline
		}
		if m.Config == nil {
			m.Config = map[string]any{}
		}
		m.Config[key] = text
	}
	return nil
}

func methodCreate(a *command.App) *command.Command {
	c := a.New("consul acl auth-method create -name NAME -type TYPE [options]", "Creates an auth method",
		`Creates an auth method, which users and programs can log in with.

    $ consul acl auth-method create -name ci -type jwt -max-token-ttl 1h -config @jwt.json
    $ consul acl auth-method create -name pods -type kubernetes \
        -kubernetes-host https://k8s.example:6443 \
        -kubernetes-ca-cert @ca.crt -kubernetes-service-account-jwt @token`).WithClient(true)
	flags := newMethodFlags(c)
	kind := c.Flags.String("type", "", "Type of the auth method: jwt, kubernetes or oidc.")
	meta := c.Flags.Bool("meta", false, "Also print the indexes.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		switch {
		case *kind == "":
			return c.UsageError("Missing required '-type' flag")
		case *flags.name == "":
			return c.UsageError("Missing required '-name' flag")
		}
		m := &api.ACLAuthMethod{Name: *flags.name, Type: *kind}
		if err := flags.apply(c, m); err != nil {
			return err
		}
		made, _, err := client.ACL().AuthMethodCreate(m, c.Write())
		if err != nil {
			return command.Failure("Failed to create new auth method: %v", err)
		}
		return f.printSecret(made, printMethod(c, made, *meta))
	})
}

// findMethod returns the named auth method, or an error if it does not exist.
func findMethod(client *api.Client, c *command.Command, name string) (*api.ACLAuthMethod, error) {
	m, _, err := client.ACL().AuthMethodRead(name, c.Query())
	switch {
	case err != nil:
		return nil, fmt.Errorf("Error reading auth method %q: %w", name, err)
	case m == nil:
		return nil, fmt.Errorf("Auth method not found with name %q", name)
	}
	return m, nil
}

func methodRead(a *command.App) *command.Command {
	c := a.New("consul acl auth-method read -name NAME [options]", "Shows an auth method", "Shows an auth method.").WithClient(true)
	name := c.Flags.String("name", "", "Name of the auth method.")
	meta := c.Flags.Bool("meta", false, "Also print the indexes.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if *name == "" {
			return c.UsageError("Must specify the -name parameter")
		}
		m, err := findMethod(client, c, *name)
		if err != nil {
			return err
		}
		return f.printSecret(m, printMethod(c, m, *meta))
	})
}

func methodUpdate(a *command.App) *command.Command {
	c := a.New("consul acl auth-method update -name NAME [options]", "Changes an auth method",
		"Updates only the auth method fields given as flags. With -no-merge all\nother fields are reset.").WithClient(true)
	flags := newMethodFlags(c)
	replace := c.Flags.Bool("no-merge", false, "Reset any field that is not given as a flag.")
	meta := c.Flags.Bool("meta", false, "Also print the indexes.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		if *flags.name == "" {
			return c.UsageError("Cannot update an auth method without specifying the -name parameter")
		}
		m, err := findMethod(client, c, *flags.name)
		if err != nil {
			return err
		}
		if *replace {
			m = &api.ACLAuthMethod{Name: m.Name, Type: m.Type}
		}
		if err := flags.apply(c, m); err != nil {
			return err
		}
		changed, _, err := client.ACL().AuthMethodUpdate(m, c.Write())
		if err != nil {
			return command.Failure("Error updating auth method %q: %v", m.Name, err)
		}
		return f.printSecret(changed, printMethod(c, changed, *meta))
	})
}

func methodDelete(a *command.App) *command.Command {
	c := a.New("consul acl auth-method delete -name NAME [options]", "Deletes an auth method",
		"Deletes an auth method, its binding rules and all tokens that it created.").WithClient(true)
	name := c.Flags.String("name", "", "Name of the auth method.")
	c.Narrowing("name", "datacenter")
	return c.DoWithClient(func(client *api.Client) error {
		if *name == "" {
			return c.UsageError("Must specify the -name parameter")
		}
		if _, err := client.ACL().AuthMethodDelete(*name, c.Write()); err != nil {
			return command.Failure("Error deleting auth method %q: %v", *name, err)
		}
		c.Say("Auth method %q deleted successfully", *name)
		return nil
	})
}

func methodList(a *command.App) *command.Command {
	c := a.New("consul acl auth-method list [options]", "Lists auth methods", "Lists all auth methods.").WithClient(true)
	meta := c.Flags.Bool("meta", false, "Also print the indexes.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().AuthMethodList(c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the auth method list: %v", err)
		}
		return f.print(all, func() {
			for _, m := range all {
				c.Say("%s:\n   Type:         %s", m.Name, m.Type)
				if m.DisplayName != "" {
					c.Say("   DisplayName:  %s", m.DisplayName)
				}
				c.Say("   Description:  %s", m.Description)
				if *meta {
					c.Say("   Create Index: %d\n   Modify Index: %d", m.CreateIndex, m.ModifyIndex)
				}
			}
		})
	})
}

func printRule(c *command.Command, indent string, r *api.ACLBindingRule, meta bool) {
	c.Say("%sAuthMethod:   %s\n%sDescription:  %s\n%sBindType:     %s\n%sBindName:     %s",
		indent, r.AuthMethod, indent, r.Description, indent, r.BindType, indent, r.BindName)
	if r.BindVars != nil && r.BindVars.Name != "" {
		c.Say("%sBindVars:\n%s   - Name: %s", indent, indent, r.BindVars.Name)
	}
	c.Say("%sSelector:     %s", indent, r.Selector)
	if meta {
		c.Say("%sCreate Index: %d\n%sModify Index: %d", indent, r.CreateIndex, indent, r.ModifyIndex)
	}
}

// ruleFlags are the flags for the fields of a binding rule.
type ruleFlags struct {
	description, kind, name, selector *string
	vars                              command.List
	meta                              *bool
	form                              outputFormat
}

func newRuleFlags(c *command.Command) *ruleFlags {
	f := &ruleFlags{
		description: c.Flags.String("description", "", "Description."),
		kind: c.Flags.String("bind-type", "",
			"What the rule grants: service (the default), node, role, policy or templated-policy."),
		name: c.Flags.String("bind-name", "",
			"Name of the service, node, role or policy. "+
				"${value.NAME} is replaced by a mapped JWT claim, ${serviceaccount.name} by the name of the Kubernetes service account."),
		selector: c.Flags.String("selector", "",
			"Expression that a login must match, such as 'value.role == web and list.groups contains admin'."),
		meta: c.Flags.Bool("meta", false, "Also print the indexes."),
		form: formatFlag(c),
	}
	c.Flags.Var(&f.vars, "bind-vars", "Variable of the templated policy: name=VALUE.")
	return f
}

func (f *ruleFlags) apply(r *api.ACLBindingRule) error {
	if *f.description != "" {
		r.Description = *f.description
	}
	if *f.kind != "" {
		r.BindType = api.BindingRuleBindType(*f.kind)
	}
	if *f.name != "" {
		r.BindName = *f.name
	}
	if *f.selector != "" {
		r.Selector = *f.selector
	}
	for _, v := range f.vars {
		key, value, ok := strings.Cut(v, "=")
		if !ok || key != "name" {
			return fmt.Errorf("Malformed -bind-vars argument: %q: want name=VALUE", v)
		}
		if len(f.vars) > 1 {
			return errors.New("-bind-vars name=VALUE can be given only once")
		}
		r.BindVars = &api.ACLTemplatedPolicyVariables{Name: value}
	}
	return nil
}

func (f *ruleFlags) print(c *command.Command, r *api.ACLBindingRule) error {
	return f.form.print(r, func() {
		c.Say("ID:           %s", r.ID)
		printRule(c, "", r, *f.meta)
	})
}

func ruleCreate(a *command.App) *command.Command {
	c := a.New("consul acl binding-rule create -method NAME -bind-name NAME [options]", "Creates a binding rule",
		`Creates a binding rule, which grants permissions to logins through an auth method.

    $ consul acl binding-rule create -method ci -bind-type service \
        -bind-name '${value.app}' -selector 'value.stage == prod'`).WithClient(true)
	method := c.Flags.String("method", "", "Name of the auth method.")
	f := newRuleFlags(c)
	return c.DoWithClient(func(client *api.Client) error {
		switch {
		case *method == "":
			return c.UsageError("Missing required '-method' flag")
		case *f.name == "":
			return c.UsageError("Missing required '-bind-name' flag")
		}
		r := &api.ACLBindingRule{AuthMethod: *method, BindType: api.BindingRuleBindTypeService}
		err := f.apply(r)
		if err == nil {
			r, _, err = client.ACL().BindingRuleCreate(r, c.Write())
		}
		if err != nil {
			return command.Failure("Failed to create new binding rule: %v", err)
		}
		return f.print(c, r)
	})
}

// findRule returns the binding rule whose ID begins with id.
func findRule(client *api.Client, c *command.Command, id string) (*api.ACLBindingRule, error) {
	all, _, err := client.ACL().BindingRuleList("", c.Query())
	if err == nil {
		id, err = idByPrefix("binding rule", id, all, func(r *api.ACLBindingRule) string { return r.ID })
	}
	if err != nil {
		return nil, fmt.Errorf("Error determining binding rule ID: %w", err)
	}
	r, _, err := client.ACL().BindingRuleRead(id, c.Query())
	if err == nil && r == nil {
		err = fmt.Errorf("Binding rule not found with ID %q: \"consul acl binding-rule list\" shows the IDs", id)
	}
	return r, err
}

// ruleCommand returns a command that passes the binding rule selected by -id to the do callback.
func ruleCommand(a *command.App, verb, what string, flags func(*command.Command),
	do func(*command.Command, *api.Client, *api.ACLBindingRule) error) *command.Command {
	c := a.New("consul acl binding-rule "+verb+" -id ID [options]", what, what+".\nA unique prefix of the ID is enough.").WithClient(true)
	id := c.Flags.String("id", "", "ID of the binding rule, or a unique prefix of it.")
	if flags != nil {
		flags(c)
	}
	c.NonEmpty("id")
	return c.DoWithClient(func(client *api.Client) error {
		if *id == "" {
			return c.UsageError("Must specify the -id parameter")
		}
		r, err := findRule(client, c, *id)
		if err != nil {
			return err
		}
		return do(c, client, r)
	})
}

func ruleRead(a *command.App) *command.Command {
	f := new(ruleFlags)
	return ruleCommand(a, "read", "Shows a binding rule", func(c *command.Command) {
		f.meta, f.form = c.Flags.Bool("meta", false, "Also print the indexes."), formatFlag(c)
	}, func(c *command.Command, _ *api.Client, r *api.ACLBindingRule) error { return f.print(c, r) })
}

func ruleUpdate(a *command.App) *command.Command {
	var f *ruleFlags
	var replace *bool
	return ruleCommand(a, "update", "Changes a binding rule", func(c *command.Command) {
		f = newRuleFlags(c)
		replace = c.Flags.Bool("no-merge", false, "Reset any field that is not given as a flag.")
	}, func(c *command.Command, client *api.Client, r *api.ACLBindingRule) error {
		if *replace {
			r = &api.ACLBindingRule{ID: r.ID, AuthMethod: r.AuthMethod, BindType: api.BindingRuleBindTypeService}
		}
		err := f.apply(r)
		if err == nil {
			r, _, err = client.ACL().BindingRuleUpdate(r, c.Write())
		}
		if err != nil {
			return command.Failure("Error updating binding rule: %v", err)
		}
		return f.print(c, r)
	})
}

func ruleDelete(a *command.App) *command.Command {
	flags := func(c *command.Command) { c.Narrowing("id", "datacenter") }
	return ruleCommand(a, "delete", "Deletes a binding rule", flags, func(c *command.Command, client *api.Client, r *api.ACLBindingRule) error {
		if _, err := client.ACL().BindingRuleDelete(r.ID, c.Write()); err != nil {
			return command.Failure("Error deleting binding rule %q: %v", r.ID, err)
		}
		c.Say("Binding rule %q deleted successfully", r.ID)
		return nil
	})
}

func ruleList(a *command.App) *command.Command {
	c := a.New("consul acl binding-rule list [options]", "Lists binding rules",
		"Lists all binding rules, or those of one auth method.").WithClient(true)
	method := c.Flags.String("method", "", "Only binding rules of this auth method.")
	meta := c.Flags.Bool("meta", false, "Also print the indexes.")
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, _, err := client.ACL().BindingRuleList(*method, c.Query())
		if err != nil {
			return command.Failure("Failed to retrieve the binding rule list: %v", err)
		}
		return f.print(all, func() {
			for _, r := range all {
				c.Say("%s:", r.ID)
				printRule(c, "   ", r, *meta)
			}
		})
	})
}
