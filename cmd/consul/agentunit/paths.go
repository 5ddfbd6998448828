package agentunit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"consul.internal/model/condition"
)

// checkPaths returns a fault for each missing path without which systemd does not start a unit. shown is the output of
// "systemctl show", in which a key may be repeated.
func checkPaths(unit, shown string) (l condition.List) {
	for line := range strings.Lines(shown) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		for _, path := range requiredPaths(key, value) {
			if _, err := os.Stat(path); filepath.IsAbs(path) && errors.Is(err, fs.ErrNotExist) {
				l.Add(condition.UnitPathMissing.With(unit),
					"the agent would not start again, because %s of the unit %s needs %s, which is missing", key, unit, path)
			}
		}
	}
	return l
}

// requiredPaths returns the paths in a property. An optional path is either omitted or keeps its "-" prefix.
func requiredPaths(key, value string) (paths []string) {
	switch key {
	case "EnvironmentFiles":
		if path, required := strings.CutSuffix(value, " (ignore_errors=no)"); required && !strings.ContainsAny(path, "*?[") {
			return []string{path}
		}
	case "ExecStartPre", "ExecStartPost":
		if path, _, _ := strings.Cut(strings.TrimPrefix(value, "{ path="), " ; "); strings.Contains(value, "; ignore_errors=no") {
			return []string{path}
		}
	case "ReadWritePaths", "ReadOnlyPaths", "InaccessiblePaths", "BindPaths", "BindReadOnlyPaths", "WorkingDirectory":
		for field := range strings.FieldsSeq(value) {
			source, _, _ := strings.Cut(strings.TrimPrefix(field, "+"), ":")
			paths = append(paths, source)
		}
	}
	return paths
}
