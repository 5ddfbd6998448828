package configs

import (
	"path/filepath"
	"regexp"
)

// EnvFile is the environment file of a packaged unit, in its configuration directory.
const EnvFile = "consul.env"

// unitDirectory matches the configuration directories of consul.service and consul@.service, and the files in them.
var unitDirectory = regexp.MustCompile(`^/etc/(consul(?:@[\w:.-]+)?)\.d(?:/|$)`)

// UnitOf returns the packaged systemd unit that reads one of the paths, such as "consul" or "consul@a", or "".
func UnitOf(paths []string) string {
	for _, path := range paths {
		path, _ = filepath.Abs(path) // "" without a working directory
		if m := unitDirectory.FindStringSubmatch(path); m != nil {
			return m[1]
		}
	}
	return ""
}
