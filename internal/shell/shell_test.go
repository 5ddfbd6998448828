package shell

import (
	"os/exec"
	"strings"
	"testing"
)

// TestWord has real shells read each word.
func TestWord(t *testing.T) {
	for _, text := range []string{
		"web", "", "a b", "a;echo x", "x`echo y`", "$(echo y)", "$HOME", "it's", `a\`, `"`, "*", "~", "#", "a=b", "{a,b}", "[::1]:53", "grüß",
		"a\nb", "\x03'; echo x; '", "\xff1", "a\u202eb",
	} {
		word := Word(text)
		if strings.ContainsFunc(word, isInvisible) {
			t.Errorf("Word(%q) = %q, which has an invisible character", text, word)
		}
		for _, sh := range []string{"sh", "bash"} {
			if _, err := exec.LookPath(sh); err != nil {
				continue
			}
			out, err := exec.CommandContext(t.Context(), sh, "-c", "printf '<%s>' "+word).Output()
			literal := sh == "sh" && string(out) == "<"+strings.ReplaceAll(word, "'", "")+">" && strings.HasPrefix(word, "$'")
			if err != nil || (string(out) != "<"+text+">" && !literal) {
				t.Errorf("%s reads Word(%q) = %s as %q (%v)", sh, text, word, out, err)
			}
		}
	}
}

func TestArgs(t *testing.T) {
	for want, args := range map[string][]string{
		"web-1 a.example. /var/lib": {"web-1", "a.example.", "/var/lib"},
		"-- -prune":                 {"-prune"},
		"-- web '-site=a'":          {"web", "-site=a"},
	} {
		if got := Args(args...); got != want {
			t.Errorf("Args(%q) = %s, want %s", args, got, want)
		}
	}
}
