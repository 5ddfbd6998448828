package identity

import (
	"fmt"
	"strconv"
	"strings"
)

// Config returns the HCL that a new machine needs in addition to its addresses. It contains no secrets. dir is the machine's identity_dir.
func (e *EnrolResult) Config(dir string) string {
	self := &e.Identity.Self
	var b strings.Builder
	set := func(key, value string) { fmt.Fprintf(&b, "%-18s = %s\n", key, value) }
	set("identity_dir", strconv.Quote(dir))
	set("node_name", strconv.Quote(self.Name))
	set("datacenter", strconv.Quote(self.Site.Datacenter))
	set("primary_datacenter", strconv.Quote(e.Primary))
	set("domain", strconv.Quote(e.Identity.Ledger.Domain))
	set("server", strconv.FormatBool(self.Server))
	set("bootstrap_expect", "0 # the identity knows the servers")
	switch {
	case len(e.Join) == 0, e.FoundsSite && len(e.Hubs) > 0:
	case e.FoundsSite:
		set("retry_join_wan", list(e.Join))
	default:
		set("retry_join", list(e.Join))
	}
	fmt.Fprintf(&b, `
acl {
  enabled                  = true
  default_policy           = "deny"
  enable_token_replication = %t
}
`, self.HoldsRoot())
	if len(e.Hubs) > 0 {
		fmt.Fprintf(&b, "\nfederation {\n  link = %s\n}\n", list(e.Hubs))
	}
	if self.Site.Branch {
		b.WriteString("\n# A branch gets no intermediate of the mesh.\nconnect {\n  enabled = false\n}\n")
	}
	return b.String()
}

func list(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}
