//go:build interop

// Package terraform_test runs the example of docs/guides/terraform.md with OpenTofu.
package terraform_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"consul.internal/test/harness"
	"consul.internal/test/interop/lab"
)

// block returns the page's first code block with the given info string.
func block(t *testing.T, info string) string {
	page, err := os.ReadFile("../../../docs/guides/terraform.md")
	lab.Must(t, err)
	_, rest, found := strings.Cut(string(page), "```"+info+"\n")
	if !found {
		t.Fatalf("the page has no block %q", info)
	}
	code, _, _ := strings.Cut(rest, "```")
	return code
}

func TestExample(t *testing.T) {
	d, dir := lab.WithACLs(t), t.TempDir()
	address := "CONSUL_HTTP_ADDR=" + d.Server.Addr + ":8500"
	consul := lab.Program{Path: harness.Binary(t), Env: []string{address, "CONSUL_HTTP_TOKEN=" + d.Root}}
	token := d.Token(t, "terraform", block(t, "hcl rules file=terraform.hcl"))
	program := lab.Program{Path: os.Getenv("TOFU"), Env: []string{address, "CONSUL_HTTP_TOKEN=" + token, "HOME=" + t.TempDir()}}
	program.Env = append(program.Env, "PATH="+filepath.Dir(consul.Path)+":"+os.Getenv("PATH"))
	tofu := func(args ...string) error {
		_, err := program.Try(t.Context(), append([]string{"-chdir=" + dir, args[0], "-no-color", "-input=false"}, args[1:]...)...)
		return err
	}
	write := func(name, text string) { lab.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	apply := func(flags ...string) {
		t.Helper()
		lab.Must(t, tofu(append([]string{"apply", "-auto-approve"}, flags...)...))
		lab.Must(t, tofu("plan", "-detailed-exitcode")) // Drift is exit code 2.
	}
	// stored checks for each text whether a listing of the cluster has it.
	stored := func(want bool, texts ...string) {
		t.Helper()
		var all strings.Builder
		for _, path := range []string{
			"config/traffic-policy", "config/service-resolver", "query", "acl/policies", "acl/roles", "acl/tokens", "dns/zones/corp.example/records",
		} {
			var listing json.RawMessage
			_, err := d.API.Raw().Query("/v1/"+path, &listing, nil)
			lab.Must(t, err)
			all.Write(listing)
		}
		all.WriteString(consul.Insist(t, "kv", "get", "-recurse", "web/"))
		for _, text := range texts {
			if strings.Contains(all.String(), text) != want {
				t.Fatalf("%s is stored: %v, want %v\n%s", text, !want, want, &all)
			}
		}
	}

	consul.Insist(t, "dns", "zone", "create", "corp.example")
	write("terraform.key", consul.Insist(t, "dns", "key", "create", "-zone=corp.example", "terraform"))
	example := strings.ReplaceAll(block(t, "conf"), "127.0.0.1", d.Server.Addr)
	write("main.tf", example)
	more, err := os.ReadFile("testdata/more.tf")
	lab.Must(t, err)
	write("more.tf", string(more))
	lab.Must(t, tofu("init", "-plugin-dir="+os.Getenv("TOFU_PLUGINS")))
	apply()
	stored(true, `"Prefer":"zone"`, "nearest-web", "web/colour:blue", "web in production", "10.0.0.40", "www.corp.example")

	t.Log("the objects are changed")
	write("main.tf", strings.NewReplacer(
		`"zone"`, `"region"`, "nearest_n = 2", "nearest_n = 3", "blue", "green", `"read"`, `"write"`, "production", "staging", ".0.40", ".0.41",
	).Replace(example))
	apply()
	changed := []string{`"Prefer":"region"`, `"NearestN":3`, "web/colour:green", "web in staging", "10.0.0.41"}
	stored(true, changed...)
	stored(false, "10.0.0.40")

	t.Log("objects that were deleted by hand are created again")
	for _, command := range []string{
		"config delete -kind=traffic-policy -name=web", "query delete nearest-web", "kv delete web/colour",
		"acl role delete -name=web", "acl policy delete -name=web", "dns record delete printer.corp.example A",
	} {
		consul.Insist(t, strings.Fields(command)...)
	}
	apply("-replace=terraform_data.web_policy_content")
	stored(true, changed...)

	lab.Must(t, tofu("destroy", "-auto-approve", "-target=terraform_data.web_policy"))
	stored(false, "traffic-policy")
	lab.Must(t, tofu("destroy", "-auto-approve"))
	stored(false, "web", "printer", "more")
}
