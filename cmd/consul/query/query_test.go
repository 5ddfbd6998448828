package query

import (
	"strings"
	"testing"

	"consul.internal/cmd/consul/commandtest"
)

func TestQueryCommands(t *testing.T) {
	seen := commandtest.Answering(t, map[string]string{
		"/v1/query":    `[{"ID":"i1","Name":"Web","Service":{"Service":"w"},"Template":{"Type":"name_prefix_match"},"ModifyIndex":4}]`,
		"/v1/query/i1": `[]`, "/v1/query/webb": `[]`, "/v1/query/i2": `[{"ID":"i2"}]`,
		"/v1/query/web/execute": `{"Datacenter":"dc2","Nodes":[{"Node":{"Node":"n","Address":"::1"},"Service":{"ID":"w1","Port":80}}]}`,
	})
	_, read, _ := commandtest.Run(t, Commands(), "query", "read", "web")
	const previewed = "PUT /v1/internal/preview "
	for _, tt := range []struct {
		args, stdin string
		code        int
		text, write string
	}{
		{"list", "", 0, "Web i1 w true", ""},
		{"list -format=xml", "", 1, "use pretty or json", ""},
		{"execute web", "", 0, "n w1 [::1]:80 dc2 passing", ""},
		{"update web -", read, 0, "Updated query web", previewed + "PUT /v1/query/i1 "},
		{"update i1 -", `service { service = "w" only_passing = true }`, 0, "Updated", previewed + "PUT /v1/query/i1 "},
		{"update web -", `{"Token":"<hidden>","Service":{"Service":"w"}}`, 1, "placeholder", ""},
		{"delete web", "", 0, "Deleted query web", previewed + "DELETE /v1/query/i1 "},
		{"delete i2", "", 0, "Deleted query i2", previewed + "DELETE /v1/query/i2 "},
		{"delete webb", "", 1, `no query "webb"`, ""},
		{"delete", "", 1, "expected 1, got 0", ""},
		{"create -", `{"Servce":{"Service":"w"}}`, 1, `stdin:1:2: invalid config key Servce; nearest valid key is "Service"`, ""},
		{"create -", `{"Service":{"Service":"w","OnlyPasing":true}}`, 1, `nearest valid key is "OnlyPassing"`, ""},
	} {
		*seen = nil
		code, out, errs := commandtest.RunWith(t, Commands(), tt.stdin, strings.Fields("query "+tt.args)...)
		write := ""
		for _, request := range *seen {
			if !strings.HasPrefix(request, "GET") {
				write += request
			}
		}
		if code != tt.code || write != tt.write || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), tt.text) {
			t.Errorf("%s: exit %d, sent %q\n%s%s", tt.args, code, write, out, errs)
		}
	}
}
