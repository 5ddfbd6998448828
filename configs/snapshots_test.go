package configs

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"consul.internal/store/archiver"
)

func TestSnapshots(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	if err := os.Mkdir("packaged-snapshots", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile("file", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	want := func(interval time.Duration, retain int, path string, args ...string) archiver.Config {
		return archiver.Config{Interval: interval, Retain: retain, Path: filepath.Join(root, path), Args: args}
	}
	const plain, packaged = "-server -data-dir=plain", "-server -data-dir=packaged/"
	for name, c := range map[string]struct {
		flags string
		hcl   []string
		want  archiver.Config
		says  string
	}{
		"off without the directory": {plain, nil, want(0, 24, "plain-snapshots"), ""},
		"on with the directory":     {packaged, nil, want(time.Hour, 24, "packaged-snapshots"), ""},
		"on with the block":         {plain, []string{`snapshots {}`}, want(time.Hour, 24, "plain-snapshots"), ""},
		"turned off":                {packaged, []string{`snapshots { interval = "0s" }`}, want(0, 24, "packaged-snapshots"), ""},
		"a later command replaces": {
			plain, []string{`snapshots { path = "b" command = ["x", "y"] }`, `snapshots { command = ["z"] }`, `snapshots { retain = 2 }`},
			want(time.Hour, 2, "b", "z"), "",
		},
		"dev":             {"-dev -data-dir=packaged", nil, archiver.Config{Retain: 24}, ""},
		"dev with a path": {"-dev", []string{`snapshots { path = "b" }`}, want(time.Hour, 24, "b"), ""},
		"client":          {"-data-dir=packaged", nil, archiver.Config{}, ""},
		"client with the block": {
			"-data-dir=plain", []string{`snapshots { retain = 2 }`}, archiver.Config{}, "1:1: snapshots has no effect: only servers",
		},
		"inside data_dir": {
			plain, []string{`snapshots { path = "plain/b" }`}, want(time.Hour, 24, "plain/b"), "1:13: snapshots.path is inside data_dir",
		},
		"dev without a path": {flags: "-dev", hcl: []string{`snapshots {}`}, says: "1:1: snapshots needs a path"},
		"short interval":     {flags: plain, hcl: []string{`snapshots { interval = "5ms" }`}, says: "1:13: snapshots.interval cannot be 5ms"},
		"retain none":        {flags: plain, hcl: []string{`snapshots { retain = 0 }`}, says: "1:13: snapshots.retain cannot be 0"},
		"no program":         {flags: plain, hcl: []string{`snapshots { command = [""] }`}, says: "1:13: snapshots.command must begin"},
		"path is a file":     {flags: plain, hcl: []string{`snapshots { path = "file" }`}, says: "is not a directory"},
	} {
		args := strings.Fields("-bind=127.0.0.1 " + c.flags)
		for _, text := range c.hcl {
			args = append(args, "-hcl", text)
		}
		var got archiver.Config
		s, said, err := Load(args, SystemHost())
		if err != nil {
			said = []string{err.Error()}
		} else {
			got = s.Snapshots
		}
		text := strings.Join(said, "\n")
		if !reflect.DeepEqual(got, c.want) || !strings.Contains(text, c.says) || (c.says == "" && text != "") {
			t.Errorf("%s: got %+v and %q, want %+v and %q", name, got, text, c.want, c.says)
		}
	}
}
