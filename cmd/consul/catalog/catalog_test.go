package catalog

import (
	"io"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
	"consul.internal/cmd/consul/commandtest"
)

func TestCatalogCommands(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/catalog/datacenters": `["dc1","dc2"]`,
		"/v1/catalog/nodes":       `[{"ID":"aaaaaaaa-1111","Node":"n1","Address":"10.0.0.1","Datacenter":"dc1","TaggedAddresses":{"wan":"1.2.3.4","lan":"10.0.0.1"},"Meta":{"os":"linux"}}]`,
		"/v1/catalog/service/web": `[{"ID":"aaaaaaaa-1111","Node":"n1","Address":"10.0.0.1","Datacenter":"dc1"},{"ID":"aaaaaaaa-1111","Node":"n1","Address":"10.0.0.1","Datacenter":"dc1"}]`,
		"/v1/catalog/service/no":  `[]`,
		"/v1/catalog/services":    `{"web":["b","a"],"consul":[]}`,
		"/v1/catalog/node/n1":     `{"Node":{"Node":"n1","Meta":{"os":"linux"}},"Services":{"w1":{"Service":"web","Tags":["a"]},"w2":{"Service":"web","Tags":["b","a"]}}}`,
		"/v1/catalog/node/nobody": `null`,
	})
	tests := []struct {
		args             []string
		out, errs, query string
	}{
		{[]string{"datacenters"}, "dc1\ndc2\n", "", "/v1/catalog/datacenters"},
		{[]string{"nodes", "-node-meta=os=linux", "-near=_agent", "-datacenter=dc2", "-stale", "-token=t", "-filter=Node==n1"},
			"Node  ID        Address   DC\nn1    aaaaaaaa  10.0.0.1  dc1\n", "",
			"GET /v1/catalog/nodes?dc=dc2&filter=Node%3D%3Dn1&near=_agent&node-meta=os%3Alinux&stale= t"},
		{[]string{"nodes", "-detailed"},
			"Node  ID             Address   DC   TaggedAddresses            Meta\nn1    aaaaaaaa-1111  10.0.0.1  dc1  " +
				"lan=10.0.0.1, wan=1.2.3.4  os=linux\n", "", ""},
		{[]string{"nodes", "--service=web"}, "Node  ID        Address   DC\nn1    aaaaaaaa  10.0.0.1  dc1\n", "", ""},
		{[]string{"nodes", "-service=no"}, "", "No nodes match the given query - try expanding your search.\n", ""},
		{[]string{"services"}, "consul\nweb\n", "", ""},
		{[]string{"services", "-tags"}, "consul  \nweb     a,b\n", "", ""},
		{[]string{"services", "-node=n1", "-tags"}, "web  a,b\n", "", ""},
		{[]string{"services", "-node=n1", "-node-meta=os=linux"}, "web\n", "", ""},
		{[]string{"services", "-node=n1", "-node-meta=os=bsd"}, "", "No services match the given query - try expanding your search.\n", ""},
		{[]string{"services", "-node=nobody"}, "", "No services match the given query - try expanding your search.\n", ""},
	}
	for _, tt := range tests {
		t.Run(strings.Join(tt.args, " "), func(t *testing.T) {
			*seen = nil
			code, out, errs := commandtest.Run(t, Commands(), append([]string{"catalog"}, tt.args...)...)
			if code != 0 || out != tt.out || errs != tt.errs {
				t.Errorf("exit %d\n%q\n%q\nwant\n%q\n%q", code, out, errs, tt.out, tt.errs)
			}
			if !strings.Contains(strings.Join(*seen, "\n"), tt.query) {
				t.Errorf("asked %q, want %q", *seen, tt.query)
			}
		})
	}
}

// writes records each write.
type writes []string

func (w *writes) Write(p []byte) (int, error) {
	*w = append(*w, string(p))
	return len(p), nil
}

// A second write can meet a pipe that "grep -q" has closed, which fails a script with pipefail.
func TestListIsOneWrite(t *testing.T) {
	commandtest.Answering(t, map[string]string{
		"/v1/catalog/datacenters": `["dc1","dc2","east"]`,
		"/v1/catalog/services":    `{"web":[],"consul":[]}`,
	})
	for _, list := range []string{"datacenters", "services"} {
		var out writes
		code := Commands().Run(&command.App{Out: &out, Err: io.Discard}, "", []string{"catalog", list})
		if code != 0 || len(out) != 1 {
			t.Errorf("catalog %s: exit code %d after the writes %q", list, code, out)
		}
	}
}
