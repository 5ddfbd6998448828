package tokens

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func mustSet(t *testing.T, s *Store, kind Kind, secret string) {
	t.Helper()
	if err := s.Set(kind, secret); err != nil {
		t.Fatalf("Set(%s, %q) = %v", kind, secret, err)
	}
}

func wantToken(t *testing.T, when string, s *Store, kind Kind, want string) {
	t.Helper()
	if got := s.Get(kind); got != want {
		t.Errorf("%s, Get(%s) = %q, want %q", when, kind, got, want)
	}
}

func TestChangedFileWins(t *testing.T) {
	for _, first := range []string{"", "first-secret"} {
		for _, reload := range []bool{false, true} {
			dir := t.TempDir()
			before, after := map[Kind]string{DNS: first}, map[Kind]string{DNS: "rotated"}
			s := open(t, before, dir, UntilFileChanges)
			mustSet(t, s, DNS, "command")
			mustSet(t, s, Agent, "other")
			if text, err := os.ReadFile(filepath.Join(dir, tokensFile)); err != nil || strings.Contains(string(text), "first-secret") {
				t.Errorf("the file is %s, %v; want it without the configured secret", text, err)
			}
			s = open(t, before, dir, UntilFileChanges)
			s.Reload(before)
			wantToken(t, "with the same file", s, DNS, "command")
			if reload {
				s.Reload(after)
			} else {
				s = open(t, after, dir, UntilFileChanges)
			}
			wantToken(t, "with a changed file", s, DNS, "rotated")
			s = open(t, before, dir, UntilFileChanges)
			wantToken(t, "with the first file again", s, DNS, first)
			wantToken(t, "after changes of another token", s, Agent, "other")
		}
	}
}

func TestClearedTokenReturnsToTheFile(t *testing.T) {
	for persistence, want := range map[Persistence]string{UntilFileChanges: "file", Always: ""} {
		dir, files := t.TempDir(), map[Kind]string{DNS: "file"}
		s := open(t, files, dir, persistence)
		mustSet(t, s, DNS, "command")
		mustSet(t, s, DNS, "")
		wantToken(t, "before the restart", s, DNS, "")
		wantToken(t, "after the restart", open(t, files, dir, persistence), DNS, want)
	}
}

func TestTokenWithoutHashNeedsTheKey(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, tokensFile), []byte(`{"format": 1, "tokens": {"dns": "old"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, nil, dir, UntilFileChanges)
	wantToken(t, "by default", s, DNS, "")
	mustSet(t, s, Agent, "new")
	wantToken(t, "after another token was saved", open(t, nil, dir, UntilFileChanges), DNS, "")
	wantToken(t, "with the key", open(t, nil, dir, Always), DNS, "old")
}

func TestBrokenFileOnlyWarnsByDefault(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, tokensFile, "in-the-way"), 0o700); err != nil {
		t.Fatal(err)
	}
	s := open(t, map[Kind]string{DNS: "file"}, dir, UntilFileChanges)
	wantToken(t, "with an unreadable file", s, DNS, "file")
	mustSet(t, s, DNS, "command")
	wantToken(t, "after a failed save", s, DNS, "command")
	if _, err := New(nil, dir, Always, s.log); err == nil {
		t.Error("New with Always accepts an unreadable file, want an error")
	}
}
