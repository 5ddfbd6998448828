package configs

import (
	"fmt"
	"strings"
	"testing"
)

func TestFollowedAndProviders(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	block := func(text string) string { return "server = true\nfederation {\ndatacenter " + text + " }" }
	for src, want := range map[string]string{
		block(`"dc1" { consul = ["10.0.0.9"] } datacenter "b" { consul = ["http://10.0.0.9:8500/"] }`): "b [http://10.0.0.9:8500] 2",
		block(`"dc1" { publsh = true }`):                       `"publish"`,
		block(`"dc1" { publish = true }`):                      "federation.datacenter.dc1.consul is missing",
		block(`"A B" { consul = ["a"] }`):                      "is not a valid datacenter name",
		block(`"dc1" { consul = ["ftp://a"] }`):                "flags-0.hcl:3:20: federation.datacenter.dc1.consul:",
		block(`"dc1" { consul = ["http://u:s3cret@a"] }`):      "give the token separately",
		block(`"dc1" { consul = ["127.0.0.1"] }`):              "is this agent",
		block(`"dc1" { consul = ["a"], cert_file = "c" }`):     "set both",
		`federation { datacenter "a" { consul = ["a"] } }`:     "no effect on a client",
		`retry_join = ["provider=aws secret_key=s3cret", "a"]`: "1:1: retry_join: provider=aws: joining by cloud provider needs the program consul-discover",
	} {
		s, warnings, err := Load([]string{"-data-dir=x", "-bind=127.0.0.1", "-hcl", src}, SystemHost())
		got := fmt.Sprintln(warnings, err)
		if err == nil {
			for _, f := range s.Federation.Followed {
				got += fmt.Sprintln(f.Datacenter, f.Addresses, f.Sharing)
			}
		}
		if !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s\ngot  %swant %s", src, got, want)
		}
	}
}
