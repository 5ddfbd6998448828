package clients_test

import (
	"fmt"
	"testing"
	"time"

	"consul.internal/acl"
	"consul.internal/agent/tokens"
	"consul.internal/test/lab"
)

// setTokens does what "consul acl agent-token" does.
func (s *site) setTokens(key, secret string) {
	for _, kind := range []tokens.Kind{tokens.Agent, tokens.DNS, tokens.FileService} {
		s.send(key, fmt.Sprintf(`PUT /v1/agent/token/%s {"Token": %q}`, kind, secret))
	}
}

func (s *site) machineToken(name string) *acl.Token {
	return s.TokenWith("fra1", acl.Policy{Name: name, Rules: `node_prefix "" { policy = "write" } service_prefix "" { policy = "write" }`})
}

func TestTokenByCommandSurvivesRestarts(t *testing.T) {
	withSites(t, []security{secured}, 1, 0, func(s *site) {
		client := s.addClient("c1")
		client.Args = append(client.Args, "-hcl="+allTokens(""))
		s.Up("c1")
		s.Eventually(lab.Recovery, "without a token", s.serves("c1"))
		s.setTokens("c1", s.machineToken("by-command").SecretID)
		s.Eventually(lab.Recovery, "with the token", s.serves("fra1 c1", "c1"))
		s.restart("c1")
		s.Eventually(lab.Recovery, "after a restart", s.serves("fra1 c1", "c1"))
		s.Down("c1")
		s.Up("c1")
		s.Eventually(lab.Recovery, "after a crash", s.serves("fra1 c1", "c1"))
		s.Consistently(10*time.Second, "after a crash", s.serves("fra1 c1", "c1"))
	})
}

func TestTokenRotatesByFile(t *testing.T) {
	withSites(t, []security{secured, enrolled}, 1, 1, func(s *site) {
		client := s.Nodes["c1"]
		for _, way := range []string{"restart", "reload"} {
			old, next := s.machineToken("before-"+way), s.machineToken("after-"+way)
			s.setTokens("c1", old.SecretID)
			s.restart("c1")
			if got := client.Tokens.DNS(); got != old.SecretID {
				s.T.Fatalf("with unchanged files, the DNS token is %q, want %q from the command", got, old.SecretID)
			}
			s.Settle()
			client.Args = append(client.Args, "-hcl="+allTokens(next.SecretID))
			if way == "reload" {
				s.send("c1", "PUT /v1/agent/reload")
			}
			s.Revoke("fra1", old)
			s.restart("c1")
			s.Eventually(lab.Recovery, "with the file's token after a "+way, s.serves("fra1 c1", "c1"))
			s.Consistently(10*time.Second, "with the file's token after a "+way, s.serves("fra1 c1", "c1"))
		}
	})
}
