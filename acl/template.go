package acl

import (
	"fmt"
	"strings"
)

// TemplatedPolicy grants the permissions of a template.
type TemplatedPolicy struct {
	TemplateID        string `json:",omitempty"` // set from TemplateName
	TemplateName      string
	TemplateVariables *TemplateVariables `json:",omitempty"`
	Datacenters       []string           `json:",omitempty"`
}

// TemplateVariables holds the values that are substituted into a template.
type TemplateVariables struct {
	Name string `json:"name"`
}

// Template is a built-in policy, optionally parameterized by a name.
type Template struct {
	ID           string `json:"-"`
	TemplateName string
	Schema       string
	Template     string
	Description  string
}

// nameSchema is the JSON schema of templates that need a name.
const nameSchema = `{
	"type": "object",
	"properties": {
		"name": { "type": "string", "$ref": "#/definitions/min-length-one" }
	},
	"required": ["name"],
	"definitions": {
		"min-length-one": {
			"type": "string",
			"minLength": 1
		}
	}
}`

// templateIDs is the common prefix of the templates' IDs.
const templateIDs = "00000000-0000-0000-0000-00000000000"

// namePlaceholder marks where TemplateVariables.Name is substituted into a template.
const namePlaceholder = "{{.Name}}"

// Templates returns all templates, sorted by name.
func Templates() []Template {
	instance := ruleBlock("service", namePlaceholder, Write) + ruleBlock("service", namePlaceholder+"-sidecar-proxy", Write) +
		ruleBlock("service_prefix", "", Read) + ruleBlock("node_prefix", "", Read)
	return []Template{
		{templateIDs + "7", "builtin/api-gateway", nameSchema,
			"mesh = \"read\"" + ruleBlock("node_prefix", "", Read) +
				ruleBlock("service_prefix", "", Read) + ruleBlock("service", namePlaceholder, Write),
			"Gives the token or role permissions for a Consul api gateway"},
		{templateIDs + "5", "builtin/dns", "",
			dnsRules(),
			"Gives the token or role permissions for the DNS to discover services in the network."},
		{templateIDs + "4", "builtin/node", nameSchema, ruleBlock("node", namePlaceholder, Write) + ruleBlock("service_prefix", "", Read),
			"Gives the token or role permissions for a node and all services to be discoverable"},
		{templateIDs + "8", "builtin/nomad-client", "",
			ruleBlock("agent_prefix", "", Read) + ruleBlock("node_prefix", "", Read) +
				ruleBlock("service_prefix", "", Write) + ruleBlock("key_prefix", "", Read),
			"Gives the token or role permissions required for integration with a nomad client."},
		{templateIDs + "6", "builtin/nomad-server", "",
			"acl  = \"write\"" + ruleBlock("agent_prefix", "", Read) +
				ruleBlock("node_prefix", "", Read) + ruleBlock("service_prefix", "", Write),
			"Gives the token or role permissions required for integration with a nomad server."},
		{templateIDs + "3", "builtin/service", nameSchema, instance,
			"Gives the token or role permissions to register a service and discover services in the Consul catalog. " +
				"It also gives the specified service's sidecar proxy the permission to discover and route traffic to other services."},
	}
}

func FindTemplate(name string) (Template, bool) {
	for _, t := range Templates() {
		if t.TemplateName == name {
			return t, true
		}
	}
	return Template{}, false
}

// Needs reports whether the template requires TemplateVariables.Name.
func (t *Template) Needs() bool { return t.Schema != "" }

// Validate returns an error if the template is unknown or its name variable is missing or invalid.
func (t *TemplatedPolicy) Validate() error {
	template, ok := FindTemplate(t.TemplateName)
	if !ok {
		return fmt.Errorf("no such ACL templated policy with Name %q: \"consul acl templated-policy list\" shows the valid names",
			t.TemplateName)
	}
	name := ""
	if t.TemplateVariables != nil {
		name = t.TemplateVariables.Name
	}
	switch {
	case !template.Needs():
		return nil
	case name == "":
		return fmt.Errorf("templated policy %q needs a name: set TemplateVariables.Name", t.TemplateName)
	case len(name) > maxIdentityName || !serviceIdentityName.MatchString(name):
		return fmt.Errorf(
			"templated policy %q has the invalid name %q in TemplateVariables. "+
				"Only lowercase alphanumeric characters, '-' and '_' are allowed", t.TemplateName, name)
	}
	return nil
}

// Policy expands the template into a synthetic policy. t must have passed Validate.
func (t *TemplatedPolicy) Policy() *Policy {
	template, _ := FindTemplate(t.TemplateName)
	name := ""
	if t.TemplateVariables != nil {
		name = t.TemplateVariables.Name
	}
	return synthetic(fmt.Sprintf("synthetic policy generated from templated policy: %s", t.TemplateName), t.Datacenters,
		strings.ReplaceAll(template.Template, namePlaceholder, name))
}
