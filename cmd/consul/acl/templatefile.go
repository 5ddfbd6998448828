package acl

import (
	"fmt"

	"github.com/hashicorp/consul/api"

	"consul.internal/internal/hclconf"
)

// templateFile is the schema of an HCL or JSON file of templated policies. Each policy is one
// block, with the same fields as in the HTTP API:
//
//	TemplatedPolicies {
//	  TemplateName = "builtin/service"
//	  TemplateVariables { Name = "web" }
//	}
type templateFile struct {
	List []struct {
		Name        string             `hcl:"TemplateName"`
		Variables   *templateVariables `hcl:"TemplateVariables"`
		Datacenters []string           `hcl:"Datacenters"`
	} `hcl:"TemplatedPolicies"`
}

type templateVariables struct {
	Name string `hcl:"Name"`
}

// toAPI converts the variables to the API client's type. It returns nil if there are none.
func (v *templateVariables) toAPI() *api.ACLTemplatedPolicyVariables {
	if v == nil || v.Name == "" {
		return nil
	}
	return &api.ACLTemplatedPolicyVariables{Name: v.Name}
}

func readTemplates(path string) (out []*api.ACLTemplatedPolicy, err error) {
	src, err := hclconf.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read templated policies: %w", err)
	}
	n, err := hclconf.Parse(path, src)
	if err != nil {
		return nil, err
	}
	var f templateFile
	if _, err := hclconf.Decode(n, &f, hclconf.Options{Loose: true}); err != nil {
		return nil, err
	}
	for i, p := range f.List {
		if p.Name == "" {
			return nil, fmt.Errorf("%s: TemplatedPolicies[%d] has no TemplateName", path, i)
		}
		out = append(out, &api.ACLTemplatedPolicy{TemplateName: p.Name, TemplateVariables: p.Variables.toAPI(), Datacenters: p.Datacenters})
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s has no templated policy: want blocks such as TemplatedPolicies { TemplateName = \"builtin/dns\" }", path)
	}
	return out, nil
}
