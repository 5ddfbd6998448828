// Package replay makes the build overlay with which a simulation repeats from its seed.
//
// Fake time fixes when things happen, but not in which order. The overlay has copies of some files of Go's standard library without
// their sources of chance (edits.go), and adds the function runtime.Replay (runtime.go.txt). No installed file changes.
package replay

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

//go:embed runtime.go.txt
var addition string

// Overlay has the new texts of files, by their paths.
type Overlay map[string]string

// For returns the overlay for the installation of a go command. The error says why replay is off.
func For(ctx context.Context, goCommand string) (Overlay, error) {
	output, err := exec.CommandContext(ctx, goCommand, "env", "-json", "GOVERSION", "GOROOT", "GOOS", "GOMODCACHE").Output()
	var env struct{ GOVERSION, GOROOT, GOOS, GOMODCACHE string }
	if err = errors.Join(err, json.Unmarshal(output, &env)); err != nil {
		return nil, fmt.Errorf("replay is off: go env has failed: %w", err)
	}
	src := filepath.Join(env.GOROOT, "src")
	files, err := edited(env.GOVERSION, src)
	switch {
	case err != nil:
		return nil, fmt.Errorf("replay is off: the overlay does not fit %s: %w; adapt test/replay/edits.go", env.GOVERSION, err)
	case env.GOOS != "linux":
		return nil, errors.New("replay is off: it needs Linux, where the disks of every run can have the same path")
	case strings.HasPrefix(src, env.GOMODCACHE+"/"):
		return nil, fmt.Errorf("replay is off: Go allows no overlay on a downloaded toolchain; install %s", env.GOVERSION)
	}
	overlay := Overlay{}
	for name, text := range files {
		overlay[filepath.Join(src, name)] = text
	}
	return overlay, nil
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

// Write puts the texts into dir, and returns the file for the flag -overlay. Their names do not end in .go, so that no tool takes them
// for a package.
func (o Overlay) Write(dir string) (string, error) {
	flag := struct{ Replace map[string]string }{map[string]string{}}
	for path, text := range o {
		flag.Replace[path] = filepath.Join(dir, strconv.Itoa(len(flag.Replace))+"-"+filepath.Base(path)+".txt")
		if err := os.WriteFile(flag.Replace[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(flag)
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, os.WriteFile(file, text, 0o644)
}
