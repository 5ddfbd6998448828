package machines

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestRevokeWithUnknownResult(t *testing.T) {
	for status, repeat := range map[int]bool{http.StatusInternalServerError: true, http.StatusNotFound: false, http.StatusConflict: false} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "the cause", status) }))
		t.Cleanup(s.Close)
		code, _, errs := commandtest.Run(t, Commands(), "revoke", "-http-addr="+s.URL, "-token=t", "s1")
		if code != 1 || !strings.Contains(errs, "the cause") || strings.Contains(errs, "Repeat the command at another server") != repeat {
			t.Errorf("status %d: exit %d, %q; want 1, the cause, and advice to repeat: %t", status, code, errs, repeat)
		}
	}
}

func TestRevokeAcceptsYes(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{"/v1/enrolment/revoke": "{}"})
	for _, line := range []string{"revoke -token=t -yes s1", "revoke -token=t s1 -yes"} {
		c := commandtest.Case{Args: strings.Fields(line), Out: "Machine s1 is revoked.\n"}
		c.Check(t, Commands(), seen)
	}
}

func TestRevokeKeepsInvitations(t *testing.T) {
	var body string
	status := http.StatusOK
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent, _ := io.ReadAll(r.Body)
		body = strings.TrimSpace(string(sent))
		http.Error(w, `{"Machines": ["a", "b"]}`, status)
	}))
	t.Cleanup(s.Close)
	for _, c := range []struct {
		args       string
		status     int
		body, text string
	}{
		{"-keep-invitation a b", http.StatusOK, `{"Node":"","Site":"","KeepInvitationOf":["a","b"]}`, "2 machines are revoked"},
		{"-keep-invitation a", http.StatusBadRequest, `{"Node":"","Site":"","KeepInvitationOf":["a"]}`, "Error revoking the client agents"},
		{"a", http.StatusOK, `{"Node":"a","Site":""}`, "Machine a is revoked."},
		{"a b", 0, "", "Several names need -keep-invitation"},
		{"-keep-invitation", 0, "", "needs the names"},
		{"-keep-invitation -site=shop a", 0, "", "cannot be used with -site"},
	} {
		body, status = "", c.status
		code, out, errs := commandtest.Run(t, Commands(), strings.Fields("revoke -token=t -http-addr="+s.URL+" "+c.args)...)
		if (code == 0) != (c.status == http.StatusOK) || body != c.body || !strings.Contains(out+errs, c.text) {
			t.Errorf("revoke %s: exit %d, %q, sent %s; want %q, and the body %s", c.args, code, out+errs, body, c.text, c.body)
		}
	}
}
