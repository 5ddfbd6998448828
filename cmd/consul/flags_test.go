package main

import (
	"bytes"
	"flag"
	"os"
	"slices"
	"strings"
	"testing"

	"consul.internal/cmd/consul/command"
)

const flagRulesFile = "testdata/flags.txt"

// flagRules returns the rules in flagRulesFile, keyed by "COMMAND -FLAG".
func flagRules(t *testing.T) map[string][]string {
	text, err := os.ReadFile(flagRulesFile)
	if err != nil {
		t.Fatal(err)
	}
	rules, name := map[string][]string{}, ""
	for line := range strings.Lines(string(text)) {
		rule, flags, _ := strings.Cut(line, ":")
		switch {
		case strings.HasPrefix(line, "#"):
		case !strings.HasPrefix(line, " "):
			name = strings.TrimSpace(line)
		case !slices.Contains([]string{"switch", "plain", "narrowing", "nonempty"}, strings.TrimSpace(rule)):
			t.Fatalf("%s has the unknown rule %q", flagRulesFile, rule)
		default:
			for f := range strings.FieldsSeq(flags) {
				rules[name+" -"+f] = append(rules[name+" -"+f], strings.TrimSpace(rule))
			}
		}
	}
	return rules
}

// parsed is the result of a command line whose command does nothing.
type parsed struct {
	ran  bool
	args []string
	errs string
}

// parseOnly runs a new instance of a command up to its handler.
func parseOnly(build func(*command.App) *command.Command, words ...string) (p parsed) {
	var errs bytes.Buffer
	c := build(&command.App{Out: &errs, Err: &errs})
	c.Raw, c.Do = nil, func(args []string) error {
		p.ran, p.args = true, args
		return nil
	}
	c.Run(words)
	p.errs = errs.String()
	return p
}

func TestEveryFlagKeepsItsRule(t *testing.T) {
	rules, unused, builders := flagRules(t), flagRules(t), commands()
	for name, c := range runnable() {
		c.Flags.VisitAll(func(f *flag.Flag) {
			key := name + " -" + f.Name
			if rules[key] == nil && c.Flags.Lookup("http-addr") != nil {
				key = "* -" + f.Name
			}
			delete(unused, key)
			if rules[key] == nil {
				t.Errorf("consul %s -%s has no rule: add it to %s", name, f.Name, flagRulesFile)
				return
			}
			t.Run(name+" -"+f.Name, func(t *testing.T) {
				checkMistypedFlag(t, builders[name], c.Verbatim, f)
				b, ok := f.Value.(interface{ IsBoolFlag() bool })
				if isSwitch := ok && b.IsBoolFlag(); isSwitch != slices.Contains(rules[key], "switch") {
					t.Errorf("its rule is %s, but whether it is a switch is %t", rules[key], isSwitch)
				} else if !isSwitch {
					checkMissingValue(t, builders[name], c.Flags, f)
					checkValues(t, builders[name], f, rules[key])
				}
			})
		})
	}
	for key := range unused {
		t.Errorf("%s lists %q, which does not exist", flagRulesFile, key)
	}
}

func checkMistypedFlag(t *testing.T, build func(*command.App) *command.Command, verbatim int, f *flag.Flag) {
	for _, typo := range []string{"-" + f.Name + "z=1", "--" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))} {
		p := parseOnly(build, "a", "b", typo)
		if isData := verbatim > 2; p.ran != isData || strings.Contains(p.errs, "looks like the flag") == isData {
			t.Errorf("with the late argument %s: %+v, want it to be data: %t", typo, p, isData)
		}
		if p := parseOnly(build, "a", "b", "--", typo); !p.ran || p.args[len(p.args)-1] != typo {
			t.Errorf("with %s after --: %+v, want it to be data", typo, p)
		}
	}
}

func checkMissingValue(t *testing.T, build func(*command.App) *command.Command, flags *flag.FlagSet, f *flag.Flag) {
	const refusal = "has no value"
	next := f.Name // the flag before f in the alphabet, or else f itself
	flags.VisitAll(func(other *flag.Flag) {
		if other.Name < f.Name {
			next = other.Name
		}
	})
	for _, word := range []string{"-" + next, "--" + next + "=1"} {
		if p := parseOnly(build, "-"+f.Name, word); p.ran || !strings.Contains(p.errs, refusal) {
			t.Errorf("before %s: %+v, want a refusal", word, p)
		}
	}
	for _, words := range [][]string{{"-" + f.Name + "=-" + f.Name}, {"-" + f.Name, "-1"}, {"-" + f.Name, "-"}, {"-" + f.Name, "-x"}} {
		if p := parseOnly(build, words...); strings.Contains(p.errs, refusal) {
			t.Errorf("%q is refused: %s", words, p.errs)
		}
	}
}

// checkValues checks repeated and empty values. It runs each flag alone, so a flag that requires another one may fail for that reason.
func checkValues(t *testing.T, build func(*command.App) *command.Command, f *flag.Flag, rule []string) {
	with := func(values ...string) string {
		var words []string
		for _, v := range values {
			words = append(words, "-"+f.Name+"="+v)
		}
		if f.Name == "prefix" && build(new(command.App)).Flags.Lookup("only") != nil {
			words = append(words, "-only=keys")
		}
		return parseOnly(build, words...).errs
	}
	valid := [][2]string{{"1", "2"}, {"1s", "2s"}, {"a=1", "b=2"}, {"a:1", "b:2"}, {"json", "pretty"}, {"zone", "hosts"}}
	i := slices.IndexFunc(valid, func(v [2]string) bool { return !strings.Contains(with(v[0])+with(v[1]), "invalid value") })
	if i < 0 {
		t.Fatalf("none of the values %q is valid: add a pair", valid)
	}
	a, b := valid[i][0], valid[i][1]
	if errs := with(a, b); strings.Contains(errs, "different values") != slices.Contains(rule, "narrowing") {
		t.Errorf("its rule is %s, but with two values it prints %q", rule, errs)
	}
	if errs := with(a, a) + with("", a); strings.Contains(errs, "different values") {
		t.Errorf("with only one value it prints %q", errs)
	}
	if errs := with(""); strings.Contains(errs, "is empty") != slices.Contains(rule, "nonempty") {
		t.Errorf("its rule is %s, but with an empty value it prints %q", rule, errs)
	}
	if strings.Contains(f.Usage, "unique prefix") || strings.Contains(f.Usage, "ID prefix") {
		if errs := with(a, ""); !slices.Contains(rule, "nonempty") || errs == "" {
			t.Errorf("it takes an ID prefix, but accepts an empty one")
		}
	}
}

func TestRawCommandsUseTheParser(t *testing.T) {
	for name, c := range runnable() {
		if c.Raw == nil {
			continue
		}
		c.Flags.VisitAll(func(f *flag.Flag) {
			if b, ok := f.Value.(interface{ IsBoolFlag() bool }); ok && b.IsBoolFlag() {
				return
			}
			// The argument keeps the command from starting in any case.
			code, _, errs := execute(t, append(strings.Fields(name), "-"+f.Name, "-"+f.Name, "argument")...)
			if code != 1 || !strings.Contains(errs, "has no value") {
				t.Errorf("consul %s -%s without a value: exit %d, %q, want a refusal", name, f.Name, code, errs)
			}
		})
	}
}

func TestLateArguments(t *testing.T) {
	const refused = "refused"
	for _, c := range []struct{ name, words, want string }{
		{"dns record set", "n TXT a -all -5 - -test -x=y ttl=1", "n TXT a -all -5 - -test -x=y ttl=1"},
		{"dns record set", "n TXT a -only-in ams b", "n TXT a b"},
		{"dns record set", "n TXT -- -only_in=ams -ttl=1", "n TXT -only_in=ams -ttl=1"},
		{"dns record delete", "n TXT --", "n TXT --"},
		{"dns record set", "n TXT a -only_in=ams", refused},
		{"dns record set", "n TXT a -only=ams", refused},
		{"dns record set", "n TXT a -tlt=5", refused},
		{"dns record set", "n TXT a –dry-run", refused},
		{"dns record set", "n TXT a -only-in -dryrun", refused},
		{"services deregister", "a.hcl -id --dry-run=true", refused},
		{"dns record set", "n TXT a -datacenter=ams", refused},
		{"kv delete", "a -dry-run", refused},
		{"maint", "-enable -reason -servce=web", refused},
		{"kv put", "a -tokn", "a -tokn"},
		{"kv put", "a --", "a --"},
		{"lock", "a -- ls -n -verbos", "a -- ls -n -verbos"},
		{"acl token create", "-role-id= -role-id=a", refused},
	} {
		p := parseOnly(commands()[c.name], strings.Fields(c.words)...)
		if got := strings.Join(p.args, " "); p.ran == (c.want == refused) || (p.ran && got != c.want) {
			t.Errorf("consul %s %s: %+v, want %s", c.name, c.words, p, c.want)
		}
	}
}
