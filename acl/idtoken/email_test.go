package idtoken

import (
	"errors"
	"testing"
	"time"

	"consul.internal/acl"
)

func TestUnverifiedEmail(t *testing.T) {
	const boss = "boss@corp.example"
	s := newSigner(t, "")
	v := validator(t, map[string]any{
		"JWTSupportedAlgs": []string{"ES256"}, "JWTValidationPubKeys": []string{s.public(t)},
		"ClaimMappings": map[string]string{
			"email": "mail", "/email": "pointed", "preferred_username": "user", "/user/email": "nested", "https://corp/email": "prefixed",
			"sub": "sub",
		},
		"ListClaimMappings": map[string]string{"emails": "all"},
	})
	const isBoss = `value.mail == "` + boss + `"`
	for _, tt := range []struct {
		claims   claims
		selector string
		withheld bool
	}{
		{claims{"email": boss}, isBoss, false},
		{claims{"email": boss, "email_verified": true}, isBoss, false},
		{claims{"email": boss, "email_verified": "True"}, isBoss, false},
		{claims{"email": boss, "email_verified": false}, isBoss, true},
		{claims{"email": boss, "email_verified": "false"}, isBoss, true},
		{claims{"email": boss, "email_verified": 0}, isBoss, true},
		{claims{"email": boss, "email_verified": false}, `value.mail != "guest@corp.example"`, true},
		{claims{"email": boss, "email_verified": false}, `value.pointed != ""`, true},
		{claims{"email": boss, "email_verified": false, "sub": "7"}, `value.sub == "7"`, false},
		{claims{"email": boss, "email_verified": false, "preferred_username": "Boss@corp.example"}, `value.user != ""`, true},
		{claims{"email": boss, "email_verified": false, "preferred_username": "ann"}, `value.user == ann`, false},
		{claims{"email": boss, "email_verified": false, "emails": []string{"a@b", boss}}, `list.all is not empty`, true},
		{claims{"user": claims{"email": boss, "email_verified": false}}, `value.nested != ""`, true},
		{claims{"user": claims{"email": boss, "email_verified": true}, "email_verified": false}, `value.nested != ""`, false},
		{claims{"https://corp/email": boss, "https://corp/email_verified": false}, `value.prefixed != ""`, true},
		{claims{"https://corp/email": boss, "email_verified": false}, `value.prefixed != ""`, true},
	} {
		tt.claims["exp"] = time.Now().Unix() + 60
		p, err := v.Prove(t.Context(), s.sign(t, tt.claims))
		if err != nil {
			t.Fatal(err)
		}
		var token acl.Token
		rule := acl.BindingRule{Selector: tt.selector, BindType: acl.BindRole, BindName: "r"}
		err = rule.Bind(&token, p, "dc1")
		if errors.Is(err, acl.ErrUnverifiedEmail) != tt.withheld || (len(token.Roles) == 0) != tt.withheld {
			t.Errorf("%s with %v grants %v (%v), want withheld: %t", tt.selector, tt.claims, token.Roles, err, tt.withheld)
		}
	}
}
