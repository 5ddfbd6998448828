package command

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/internal/fault"
)

func TestRefusalNamesTheNextStep(t *testing.T) {
	var reply string
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, reply, http.StatusForbidden) }))
	defer agent.Close()
	addr := agent.Listener.Addr().String()
	own := savedLocalSecret(t, addr)
	operator, service := acl.Refusal("id", acl.Operator, "", acl.Write), acl.Refusal("id", acl.Service, "cache", acl.Write)
	for _, c := range []struct{ dir, flag, path, reply, want string }{
		{own, "-stale", "/v1/drain", operator, `/etc/consul.token on the machine of "consul init". Run the command there with sudo and -datacenter=ams,`},
		{own, "-datacenter=fra", "/v1/drain", operator, "there with sudo, or give a token"},
		{own, "-stale", "/v1/config", service, "Run the command there"},
		{own, "-stale", "/v1/agent/service/register", service, "sudo consul allow -datacenter=ams -service=cache web-1\n"},
		{own, "-stale", "/v1/drain", "ACL not found", "whether the machine is revoked"},
		{own, "-token=given", "/v1/drain", operator, "Give a token with that right"},
		{own, "-token=given", "/v1/drain", "ACL not found", "mistyped"},
		{own, "-stale", "/v1/drain", "Endpoint is blocked by agent configuration", ""},
		{own, "-stale", "/v1/acl/token/a", "token does not exist: ACL not found", ""},
	} {
		t.Setenv(IdentityDirEnv, c.dir)
		reply = c.reply
		var errs strings.Builder
		cmd := (&App{Out: io.Discard, Err: &errs}).New("consul try", "", "").WithClient(true)
		cmd.DoWithClient(func(client *api.Client) error {
			_, err := client.Raw().Write(c.path, nil, nil, nil)
			cmd.Fail("Warning: another matter")
			return Failure("Error trying: %s", err)
		}).Run([]string{"-http-addr=" + addr, c.flag})
		_, next, quoted := strings.Cut(errs.String(), "another matter\nError trying: Unexpected response code: 403 ("+c.reply+")\n")
		if !quoted || !strings.Contains(next, c.want) || (c.want == "") != (next == "") {
			t.Errorf("%s with %s, refused with %q, prints\n%s\nwant the refusal and then %q", c.path, c.flag, c.reply, &errs, c.want)
		}
	}
	for who, want := range map[asker]string{{needsSudo: true}: "Run the command with sudo", {lacksSecret: true}: "systemctl restart consul"} {
		if next := who.nextStep("/v1/agent/leave", fault.MissingPermission, operator); !strings.Contains(next, want) {
			t.Errorf("%+v gets the advice %q, want %q", who, next, want)
		}
	}
}

func TestAdviceFollowsTheReasonAndNotTheText(t *testing.T) {
	t.Setenv(IdentityDirEnv, t.TempDir())
	for _, tt := range []struct {
		reason  fault.Reason
		text    string
		advised bool
	}{
		{fault.MissingPermission, "new words", true},
		{fault.DownPolicy, "Permission denied: the agent needs a server", false},
		{"", "Permission denied: the operation affects other datacenters, so it needs a global token", true}, // release 0.4.0
		{"", "new words", false},
	} {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(fault.ReasonHeader, string(tt.reason))
			http.Error(w, tt.text, http.StatusForbidden)
		}))
		var errs strings.Builder
		cmd := (&App{Out: io.Discard, Err: &errs}).New("consul try", "", "").WithClient(false)
		cmd.DoWithClient(func(client *api.Client) error {
			_, err := client.Catalog().Datacenters()
			return err
		}).Run([]string{"-http-addr=" + agent.URL, "-token=given"})
		agent.Close()
		if advised := strings.Contains(errs.String(), "Give a token with that right"); advised != tt.advised {
			t.Errorf("the refusal %q with the reason %q prints\n%s\nwant advice: %t", tt.text, tt.reason, &errs, tt.advised)
		}
	}
}
