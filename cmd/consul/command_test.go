package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
)

// execute runs one command line.
func execute(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	code = run(args, strings.NewReader(""), &out, &err)
	return code, out.String(), err.String()
}

// TestExitCodesAndStreams checks the exit code, standard output and standard error of
// command lines.
func TestExitCodesAndStreams(t *testing.T) {
	t.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1") // nothing listens there
	tests := []struct {
		args     []string
		code     int
		out, err string // regular expressions; "" means nothing was printed
	}{
		{nil, 127, "", `^Usage: consul \[--version\] \[--help\] <command> \[<args>\]\n\nService discovery by DNS\. (.+\n)+\nAvailable commands are:\n`},
		{[]string{"bogus"}, 127, "", `(?s)^Usage: consul .*\nThere is no command "bogus"\n$`},
		{[]string{"memebrs", "-detailed"}, 127, "", `^There is no command "memebrs"; the nearest is "members"\n$`},
		{[]string{"peering", "list"}, 127, "", `^There is no command "peering": it belongs to the service mesh`},
		{[]string{"keyring"}, 1, "", "^Exactly one of -list, .*\nUsage: consul keyring"},
		{[]string{"keyring", "-list", "-use=x"}, 1, "", "^Exactly one of -list, "},
		{[]string{"login", "-type=other", "-method=m"}, 1, "", `^Logging in by "other" is not part of this version`},
		{[]string{"kv", "import", "no/file.json"}, 1, "", `^Cannot unmarshal data: .* \(write @FILE for the content of a file\)\n$`},
		{[]string{"--help"}, 0, "^Usage: consul ", ""},
		{[]string{"-h"}, 0, "^Usage: consul ", ""},
		{[]string{"--version"}, 0, `^Consul v\d+\.\d+\.\d+`, ""},
		{[]string{"version"}, 0, `(?s)^Consul v\d+\.\d+\.\d+.*\nProtocol 2 spoken by default, understands 2 to 3 `, ""},
		{[]string{"version", "-format=xml"}, 1, "", "^Unknown format: xml\n$"},
		{[]string{"version", "x"}, 1, "", `^Too many arguments \(expected 0, got 1\)`},
		{[]string{"catalog"}, 1, "", `^Usage: consul catalog <subcommand> \[options\] \[args\]\n(?s).*Subcommands:.*datacenters`},
		{[]string{"catalog", "bogus"}, 1, "", `(?s)^Usage: consul catalog.*\nThere is no command "catalog bogus"\n$`},
		{[]string{"acl", "token", "lst"}, 1, "", `^There is no command "acl token lst"; the nearest is "acl token list"\n$`},
		{[]string{"services"}, 1, "", "^Usage: consul services <subcommand>"},
		{[]string{"catalog", "nodes", "extra"}, 1, "", `^Too many arguments \(expected 0, got 1\)\n$`},
		{[]string{"leave", "web-2"}, 1, "", `^Too many arguments .*\n.*"consul force-leave web-2"`},
		{[]string{"drain", "web-1"}, 1, "", `^Too many arguments .*\n.*-node=web-1 `},
		{[]string{"init", "dc1"}, 1, "", `^Too many arguments .*\n.*-datacenter=dc1\.`},
		{[]string{"members", "-status=("}, 1, "", "^Failed to compile status regexp: error parsing regexp"},
		{[]string{"members", "-nonsense"}, 1, "", "^flag provided but not defined: -nonsense\nUsage: consul "},
		{[]string{"members", "-http-addr=localhost:1"}, 1, "", `No agent answers at localhost:1 \(`},
		{[]string{"members"}, 1, "", `^Error retrieving members: No agent answers at 127.0.0.1:1 \(connection refused\)`},
		{[]string{"members", "--http-addr=http://127.0.0.1:2"}, 1, "", `127.0.0.1:2`},
		{[]string{"members", "-http-addr", "127.0.0.1:2"}, 1, "", `127.0.0.1:2`},
		{[]string{"info"}, 1, "", "^Error reading the agent's information: "},
		{[]string{"reload"}, 1, "", "^Error reloading the agent's configuration: "},
		{[]string{"leave"}, 1, "", "^Error leaving the cluster: "},
		{[]string{"services", "register"}, 1, "", "^Service registration requires at least one argument or flags."},
		{[]string{"services", "register", "-name=x", "f.json"}, 1, "", "^Service registration requires arguments or -id, not both."},
		{[]string{"services", "register", "-port=1"}, 1, "", "^Service registration requires -name."},
		{[]string{"services", "register", "-name=x", "-meta=k"}, 1, "", "key=value"},
		{[]string{"services", "deregister"}, 1, "", "^Service deregistration requires at least one argument or -id."},
		{[]string{"services", "deregister", "-id=x", "f.json"}, 1, "", "^Service deregistration requires arguments or -id, not both."},
		{[]string{"validate"}, 1, "", "^Must specify at least one config file or directory\n$"},
		{[]string{"agent", "-nonsense"}, 1, "", "^flag provided but not defined: -nonsense\nUsage: consul "},
		{[]string{"agent", "-dev", "extra"}, 1, "", `^==> Unexpected extra arguments: \[extra\]\n$`},
	}
	for _, tt := range tests {
		t.Run(strings.Join(tt.args, " "), func(t *testing.T) {
			code, out, err := execute(t, tt.args...)
			if code != tt.code {
				t.Errorf("exit code %d, want %d", code, tt.code)
			}
			for _, s := range []struct{ name, pattern, got string }{{"stdout", tt.out, out}, {"stderr", tt.err, err}} {
				if (s.pattern == "" && s.got != "") || !regexp.MustCompile(s.pattern).MatchString(s.got) {
					t.Errorf("%s is %q, want a match of %q", s.name, s.got, s.pattern)
				}
			}
		})
	}
}

// TestCombinationsOfFlags checks that invalid combinations of flags are rejected.
func TestCombinationsOfFlags(t *testing.T) {
	t.Setenv("CONSUL_HTTP_ADDR", "127.0.0.1:1") // nothing listens there
	for line, want := range map[string]string{
		"members -token a -token-file b":                               "Cannot specify both -token and -token-file",
		"members -ca-file a -ca-path b":                                "Cannot specify both -ca-file and -ca-path",
		"kv get -keys -detailed a":                                     "Cannot specify both -keys and -detailed",
		"kv get -base64 -keys a":                                       "Cannot specify both -keys and -base64",
		"kv get -keys -recurse -separator=/ a":                         "Cannot specify both -recurse and -separator",
		"kv get -separator= a":                                         "-separator can only be used with -keys",
		"kv put -session s a b":                                        "-session can only be used with -acquire or -release",
		"kv put -session s -acquire=false a b":                         "-session can only be used with -acquire or -release",
		"config write -modify-index 3 f":                               "-modify-index can only be used with -cas",
		"snapshot inspect -kvdepth 3 f":                                "-kvdepth can only be used with -kvdetails",
		"snapshot inspect -kvfilter a f":                               "-kvfilter can only be used with -kvdetails",
		"acl token create -policy-name p -var name:a":                  "-var can only be used with -templated-policy",
		"acl token read -self -id a":                                   "Cannot specify both -self and -id",
		"acl token delete -accessor-id a -id b":                        "Cannot specify both -accessor-id and -id",
		"acl templated-policy preview -name a -file b":                 "Cannot specify both -name and -file",
		"acl policy delete -id a -name b":                              "Cannot specify both -id and -name",
		"acl role delete -id a -name b":                                "Cannot specify both -id and -name",
		"acl role create -name r -policy-name p -var name:a":           "-var can only be used with -templated-policy",
		"acl token create":                                             "Cannot create a token without specifying ",
		"acl token create -templated-policy t -var name:a -var name:b": "-var name:VALUE can be given only once",
		"acl binding-rule create -method m -bind-name b -bind-vars name=a -bind-vars name=b": "-bind-vars name=VALUE can be given only once",
		"catalog nodes -node-meta a=b -node-meta a=c":                                        "a is given twice",
		"config read -kind k -name n more":                                                   "Too many arguments (expected 0, got 1)",
		"config list -kind k more":                                                           "Too many arguments (expected 0, got 1)",
		"config delete -kind k -name n more":                                                 "Too many arguments (expected 0, got 1)",
	} {
		if code, out, err := execute(t, strings.Fields(line)...); code != 1 || out != "" || !strings.Contains(err, want) {
			t.Errorf("%s: exit %d, %q, %q, want %q", line, code, out, err, want)
		}
	}
	// A flag with its default value counts as not given.
	for _, line := range []string{"kv get -keys -detailed=false a", "kv put -session= a b", "config list -kind k -token= -token-file=x"} {
		if _, _, err := execute(t, strings.Fields(line)...); strings.Contains(err, "annot specify") || strings.Contains(err, "can only be used") {
			t.Errorf("consul %s printed %q, want no conflict between flags", line, err)
		}
	}
}

// TestHelpEverywhere checks that every command has help with lines of at most 100
// characters.
func TestHelpEverywhere(t *testing.T) {
	for name := range commands() {
		for _, flag := range []string{"-h", "--help", "-help"} {
			code, out, err := execute(t, append(strings.Fields(name), flag)...)
			if code != 0 || err != "" || !regexp.MustCompile(`^Usage: consul `+name+`\b`).MatchString(out) {
				t.Errorf("%s %s: exit %d, %q, %q", name, flag, code, out, err)
			}
			for i, line := range strings.Split(out, "\n") {
				if len(line) > 100 {
					t.Errorf("%s %s: line %d is %d wide: %s", name, flag, i+1, len(line), line)
				}
			}
		}
	}
	_, out, _ := execute(t, "members", "-h")
	if !regexp.MustCompile(`(?s)Command Options\n\n  -detailed\n     .*HTTP API Options\n\n  -ca-file=<value>\n     `).MatchString(out) {
		t.Errorf("help of members:\n%s", out)
	}
}

func TestVersionJSON(t *testing.T) {
	_, out, _ := execute(t, "version", "-format=json")
	var v struct {
		Version, Revision, Prerelease, BuildDate string
		RPC                                      struct{ Default, Min, Max int }
	}
	if err := json.Unmarshal([]byte(out), &v); err != nil || v.Version == "" || v.RPC.Default != 2 || v.RPC.Min != 2 || v.RPC.Max != 3 {
		t.Errorf("version output = %+v, %v; want a version and RPC protocols 2 to 3 with default 2", v, err)
	}
	if !regexp.MustCompile(`(?s)"Version".*"Revision".*"Prerelease".*"RPC"`).MatchString(out) {
		t.Errorf("order of members: %s", out)
	}
}

func TestKeygen(t *testing.T) {
	_, a, _ := execute(t, "keygen")
	_, b, _ := execute(t, "keygen")
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(a))
	if err != nil || len(key) != gossipKeyBytes || a == b {
		t.Errorf("keygen printed %q and %q (decoding: %v), want two different keys of %d bytes", a, b, err, gossipKeyBytes)
	}
}
