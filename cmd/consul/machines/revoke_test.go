package machines

import (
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
