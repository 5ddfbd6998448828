package command

import (
	"strings"
	"testing"

	"consul.internal/agent/identity"
)

func TestAdviceHasSudoIfTheUserHad(t *testing.T) {
	for _, want := range []string{
		"end it there with: SUDO consul maint -disable", `end it with "SUDO consul maint -disable"`, "SUDO consul status web",
		"run SUDO consul doctor again; SUDO consul members shows it", "run: sudo consul join A", "restart the unit consul again",
	} {
		plain := strings.ReplaceAll(want, "SUDO ", "")
		for _, c := range []struct {
			user  string
			agent *identity.LocalSecret
			want  string
		}{{"alice", new(identity.LocalSecret), strings.ReplaceAll(want, "SUDO", "sudo")}, {"alice", nil, plain}, {"", new(identity.LocalSecret), plain}} {
			t.Setenv("SUDO_USER", c.user)
			if got := (&Command{client: &clientFlags{packaged: c.agent}}).AsTyped(plain); got != c.want {
				t.Errorf("%+v gets %q", c, got)
			}
		}
	}
}
