package acl

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestRulesAreJudged(t *testing.T) {
	sample := &VerifiedIdentity{Value: map[string]string{"role": "a", "team": "a"}}
	for _, tt := range []struct {
		rule  BindingRule
		wrong string // part of the error; "" if the rule is valid
	}{
		{BindingRule{BindType: BindService, BindName: "web-${value.role}"}, ""},
		{BindingRule{BindType: BindService, BindName: "web"}, ""},
		{BindingRule{BindType: BindService, BindName: "Web"}, "invalid name"},
		{BindingRule{BindType: BindService, BindName: ""}, "cannot be empty"},
		{BindingRule{BindType: BindService, BindName: "${value.other}"}, "unknown variable"},
		{BindingRule{BindType: BindService, BindName: "${role}"}, "unknown variable"},
		{BindingRule{BindType: BindService, BindName: "${value.role"}, "no closing"},
		{BindingRule{BindType: BindRole, BindName: "$${value.other}"}, ""},
		{BindingRule{BindType: BindPolicy, BindName: "${ value.role }"}, ""},
		{BindingRule{BindType: BindRole, BindName: strings.Repeat("a", maxBindName+1)}, "longer"},
		{BindingRule{BindType: BindNode, BindName: "n-${value.team}"}, ""},
		{BindingRule{BindType: "weird", BindName: "x"}, `unknown BindType "weird"`},
		{BindingRule{BindType: BindTemplated, BindName: "builtin/service", BindVars: &TemplateVariables{Name: "${value.role}"}}, ""},
		{BindingRule{BindType: BindTemplated, BindName: "builtin/service"}, "needs a name"},
		{BindingRule{BindType: BindTemplated, BindName: "builtin/none"}, "no such"},
		{BindingRule{BindType: BindService, BindName: "a", BindVars: &TemplateVariables{Name: "x"}}, "BindVars"},
		{BindingRule{BindType: BindRole, BindName: "a", Selector: "value.role==web and admin in list.groups"}, ""},
		{BindingRule{BindType: BindRole, BindName: "a", Selector: "value.role=="}, "Selector is invalid"},
		{BindingRule{BindType: BindRole, BindName: "a", Selector: "claims.role==x"}, "Selector is invalid"},
	} {
		err := tt.rule.Validate(sample)
		if (err == nil) != (tt.wrong == "") || (err != nil && !strings.Contains(err.Error(), tt.wrong)) {
			t.Errorf("%+v: %v, want %q", tt.rule, err, tt.wrong)
		}
	}
}

func TestCapitalsInBindNames(t *testing.T) {
	const variable = "${value.app}"
	for want, rule := range map[string]BindingRule{
		`"ServiceName":"billing"`: {BindType: BindService, BindName: variable},
		`"NodeName":"billing"`:    {BindType: BindNode, BindName: variable},
		`"name":"billing"`:        {BindType: BindTemplated, BindName: "builtin/service", BindVars: &TemplateVariables{Name: variable}},
		`"Name":"role-Billing"`:   {BindType: BindRole, BindName: "role-" + variable},
		`"Name":"Billing"`:        {BindType: BindPolicy, BindName: variable},
	} {
		var token Token
		err := rule.Bind(&token, &VerifiedIdentity{Value: map[string]string{"app": "Billing"}}, "dc1")
		if got, _ := json.Marshal(token); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%+v grants %s (%v), want %s", rule, got, err, want)
		}
	}
	rule := BindingRule{BindType: BindService, BindName: variable}
	if rule.Bind(new(Token), &VerifiedIdentity{Value: map[string]string{"app": "\u212aafka"}}, "dc1") == nil {
		t.Error("a name with the Kelvin sign gets an identity")
	}
}

// TestGroupsThatArePaths uses groups as Keycloak sends them.
func TestGroupsThatArePaths(t *testing.T) {
	for _, person := range []string{"", "alice"} {
		p := &VerifiedIdentity{List: map[string][]string{"groups": {"/contractors"}}, Person: person}
		for selector, want := range map[string]int{`"/contractors" not in list.groups`: 0, `"/contractors" in list.groups`: 1} {
			rule := BindingRule{Selector: selector, BindType: BindRole, BindName: "r"}
			var token Token
			if err := rule.Bind(&token, p, "dc1"); err != nil || len(token.Roles) != want {
				t.Errorf("%s grants %v to %+v (%v), want %d roles", selector, token.Roles, p, err, want)
			}
		}
	}
}

// TestRulesOfServiceAccounts checks that a binding rule can use only the variables of
// its auth method.
func TestRulesOfServiceAccounts(t *testing.T) {
	web := &VerifiedIdentity{ServiceAccount: &ServiceAccount{Namespace: "prod", Name: "web", UID: "u-1"}}
	for _, tt := range []struct {
		name, selector, want string // want is "" if the rule does not match
		wrong                string
	}{
		{"${serviceaccount.name}", "", "web", ""},
		{"${serviceaccount.namespace}-${ serviceaccount.uid }", "serviceaccount.namespace==prod", "prod-u-1", ""},
		{"x", "serviceaccount.namespace != prod", "", ""},
		{"x", `serviceaccount.name matches "^w" and serviceaccount.uid == "u-1"`, "x", ""},
		{"${value.name}", "", "", "unknown variable"},
		{"${serviceaccount.secret}", "", "", "unknown variable"},
		{"${serviceaccount}", "", "", "unknown variable"},
		{"x", "value.name == web", "", "Selector is invalid"},
		{"x", "serviceaccount.secret == web", "", "Selector is invalid"},
	} {
		rule := BindingRule{BindType: BindService, BindName: tt.name, Selector: tt.selector}
		err := rule.Validate(web)
		if (err == nil) != (tt.wrong == "") || (err != nil && !strings.Contains(err.Error(), tt.wrong)) {
			t.Errorf("%+v: %v, want %q", rule, err, tt.wrong)
		}
		if tt.wrong != "" {
			continue
		}
		var got Token
		if err := rule.Bind(&got, web, "dc1"); err != nil || len(got.ServiceIdentities) > 1 {
			t.Fatalf("Bind with rule %+v gave %+v, %v; want at most one service identity", rule, got, err)
		}
		if name := strings.Join(servicesOf(got.ServiceIdentities), ""); name != tt.want {
			t.Errorf("%+v grants %q, want %q", rule, name, tt.want)
		}
	}
	claims := &VerifiedIdentity{Value: map[string]string{"name": "a"}}
	for _, rule := range []BindingRule{{BindName: "${serviceaccount.name}"}, {BindName: "x", Selector: "serviceaccount.name == web"}} {
		rule.BindType = BindService
		if rule.Validate(claims) == nil {
			t.Errorf("%+v is valid for a JWT", rule)
		}
	}
}

func servicesOf(all []ServiceIdentity) (out []string) {
	for _, s := range all {
		out = append(out, s.ServiceName)
	}
	return out
}

func TestBind(t *testing.T) {
	p := &VerifiedIdentity{Value: map[string]string{"role": "web", "team": "", "odd": "A b"}, List: map[string][]string{"groups": {"admin", "dev"}, "none": nil}}
	for _, tt := range []struct {
		rule  BindingRule
		want  Token
		wrong bool
	}{
		{BindingRule{BindType: BindService, BindName: "${value.role}-api"}, Token{ServiceIdentities: []ServiceIdentity{{ServiceName: "web-api"}}}, false},
		{BindingRule{BindType: BindService, BindName: "x", Selector: "value.role==db"}, Token{}, false},
		{BindingRule{BindType: BindService, BindName: "x", Selector: "value.team is empty and value.missing != a"},
			Token{ServiceIdentities: []ServiceIdentity{{ServiceName: "x"}}}, false},
		{BindingRule{BindType: BindNode, BindName: "x", Selector: `"admin" in list.groups`}, Token{NodeIdentities: []NodeIdentity{{"x", "dc7"}}}, false},
		{BindingRule{BindType: BindNode, BindName: "x", Selector: `list.groups contains ops`}, Token{}, false},
		{BindingRule{BindType: BindNode, BindName: "x", Selector: `list.none is not empty`}, Token{}, false},
		{BindingRule{BindType: BindRole, BindName: "a$${b}-${value.role}"}, Token{Roles: []Link{{Name: "a${b}-web"}}}, false},
		{BindingRule{BindType: BindPolicy, BindName: "${value.odd}"}, Token{Policies: []Link{{Name: "A b"}}}, false},
		{BindingRule{BindType: BindService, BindName: "${value.odd}"}, Token{}, true},
		{BindingRule{BindType: BindService, BindName: "${value.team}"}, Token{}, true},
		{BindingRule{BindType: BindTemplated, BindName: "builtin/service", BindVars: &TemplateVariables{Name: "${value.role}"}},
			Token{TemplatedPolicies: []TemplatedPolicy{{TemplateID: templateIDs + "3",
				TemplateName: "builtin/service", TemplateVariables: &TemplateVariables{Name: "web"}}}}, false},
	} {
		var got Token
		err := tt.rule.Bind(&got, p, "dc7")
		if err == nil {
			err = tt.rule.Bind(&Token{}, p, "dc7")
		}
		if (err != nil) != tt.wrong || (!tt.wrong && !reflect.DeepEqual(got, tt.want)) {
			t.Errorf("rule %+v gave %+v, %v; want %+v (error: %t)", tt.rule, got, err, tt.want, tt.wrong)
		}
	}
	var once Token
	for range 2 {
		for _, r := range []BindingRule{{BindType: BindService, BindName: "s"}, {BindType: BindNode, BindName: "n"},
			{BindType: BindTemplated, BindName: "builtin/node", BindVars: &TemplateVariables{Name: "n"}}} {
			if err := r.Bind(&once, p, "dc7"); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(once.ServiceIdentities) != 1 || len(once.NodeIdentities) != 1 || len(once.TemplatedPolicies) != 1 {
		t.Errorf("granted twice: %+v", once)
	}
}

func TestMethodJSON(t *testing.T) {
	for in, want := range map[string]time.Duration{`{"Name":"m","MaxTokenTTL":"1h"}`: time.Hour,
		`{"Name":"m","MaxTokenTTL":60000000000}`: time.Minute, `{"Name":"m"}`: 0, `{"Name":"m","MaxTokenTTL":""}`: 0} {
		var m AuthMethod
		if err := json.Unmarshal([]byte(in), &m); err != nil || m.MaxTokenTTL != want || m.Name != "m" {
			t.Errorf("Unmarshal(%s) = %+v, %v; want the name m and MaxTokenTTL %v", in, m, err, want)
		}
		text, err := json.Marshal(&m)
		if has := strings.Contains(string(text), `"MaxTokenTTL":"`+want.String()+`"`); err != nil || has != (want != 0) {
			t.Errorf("Marshal = %s, %v; want MaxTokenTTL %v, omitted if zero", text, err, want)
		}
	}
	for _, in := range []string{`{"MaxTokenTTL":"x"}`, `{"MaxTokenTTL":true}`, `{"Name":1}`} {
		if err := json.Unmarshal([]byte(in), new(AuthMethod)); err == nil {
			t.Errorf("%s is taken", in)
		}
	}
}
