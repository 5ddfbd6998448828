// Command replay writes a build overlay with which a simulation repeats from its seed.
//
// Fake time fixes when things happen, but not in which order. The overlay holds copies of some files of
// Go's standard library without their sources of chance (edits.go), and adds the function runtime.Replay
// (runtime.go.txt). No installed file changes. Only "make simulate REPLAY=1" builds with the overlay.
//
// Usage:
//
//	go run ./test/replay FOLDER
//	go test -overlay FOLDER/overlay.json -tags replay ...
package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

//go:embed runtime.go.txt
var addition string

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "replay:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: replay FOLDER")
	}
	dir, err := filepath.Abs(args[0])
	if err != nil {
		return err
	}
	env, err := exec.Command("go", "env", "GOVERSION", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	installed, root, _ := strings.Cut(strings.TrimSpace(string(env)), "\n")
	src := filepath.Join(root, "src")
	files, err := edited(installed, src)
	if err != nil {
		return fmt.Errorf("the overlay does not fit %s: %w; run without REPLAY=1, or adapt test/replay/edits.go", installed, err)
	}
	return write(dir, src, files)
}

// edited returns the texts of the overlay, by their paths below src.
func edited(installed, src string) (map[string]string, error) {
	if version.Lang(installed) != release {
		return nil, fmt.Errorf("it was written for %s", release)
	}
	files := map[string]string{"runtime/replay.go": addition}
	for _, e := range edits {
		if files[e.file] == "" {
			text, err := os.ReadFile(filepath.Join(src, e.file))
			if err != nil {
				return nil, err
			}
			files[e.file] = string(text)
		}
		if n := strings.Count(files[e.file], e.old); n != e.count {
			return nil, fmt.Errorf("%s has %q %d times instead of %d", e.file, e.old, n, e.count)
		}
		files[e.file] = strings.ReplaceAll(files[e.file], e.old, e.new)
	}
	return files, nil
}

// write puts the files and overlay.json into dir. Their names do not end in .go, so that no tool takes them for a package.
func write(dir, src string, files map[string]string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for name, text := range files {
		path := filepath.Join(dir, strings.ReplaceAll(name, "/", "-")+".txt")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			return err
		}
		overlay.Replace[filepath.Join(src, name)] = path
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "overlay.json"), text, 0o644)
}
