package untrusted

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlySmallRegularFilesAreRead(t *testing.T) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := errors.Join(
		os.WriteFile(in("good"), []byte("1234"), 0o600), os.WriteFile(in("large"), []byte("12345"), 0o600),
		os.Symlink("good", in("link")), os.Symlink(os.DevNull, in("device")), syscall.Mkfifo(in("pipe"), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"good", "large", "link", "device", "pipe", "."} {
		if text, err := ReadFile(in(name), 4); (err == nil) != (name == "good") || (err == nil && string(text) != "1234") {
			t.Errorf("ReadFile(%s) = %q, %v", name, text, err)
		}
		if text, err := ReadTarget(in(name), 4); (err == nil) != (name == "good" || name == "link") {
			t.Errorf("ReadTarget(%s) = %q, %v", name, text, err)
		}
	}
}

func TestJSONValues(t *testing.T) {
	for text, want := range map[string]int{`1`: 0, `[1,2,3]`: 3, `{"a":[{},null]}`: 4, `["{,[\",", "\\", 0]`: 3} {
		if got := JSONValues([]byte(text)); got != want {
			t.Errorf("JSONValues(%s) = %d, want %d", text, got, want)
		}
	}
}
