package containers

import (
	"slices"
	"strconv"
	"strings"
)

// Limits on the labels and variables of one container.
const (
	maxSettings = 256
	maxKey      = 160  // bytes
	maxValue    = 8192 // bytes
)

const prefix = "SERVICE_"

// settings holds the values of SERVICE_ labels and environment variables. Keys are upper case and omit the SERVICE_ prefix, as in
// 80_NAME.
type settings map[string]string

// split splits a key such as 80_NAME into port and name. The port is "" if the key applies to all ports.
func split(key string) (port, name string) {
	port, name, found := strings.Cut(key, "_")
	if !found || port == "" || strings.Trim(port, "0123456789") != "" {
		return "", key
	}
	return port, name
}

// isMeta reports whether name is not a predefined setting. Labels with such names become service metadata.
func isMeta(name string) bool {
	return !slices.Contains([]string{"NAME", "ID", "TAGS", "IGNORE", "NETWORK"}, name) && !strings.HasPrefix(name, "CHECK_")
}

// sorted returns the keys in order.
func (s settings) sorted() []string {
	keys := make([]string, 0, len(s))
	for key := range s {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

func (s settings) hasName() bool {
	for key, value := range s {
		if _, name := split(key); name == "NAME" && value != "" {
			return true
		}
	}
	return false
}

// forPort returns the settings that apply to port, with the port prefix removed from their keys. Per-port settings override general
// settings.
func (s settings) forPort(port string) settings {
	out := settings{}
	for key, value := range s {
		of, name := split(key)
		if _, overridden := s[port+"_"+key]; of == port || (of == "" && !overridden) {
			out[name] = value
		}
	}
	return out
}

// setting is a label or variable that begins with SERVICE_.
type setting struct {
	label      bool
	key, value string // key omits the SERVICE_ prefix and keeps its original case
}

// all returns the SERVICE_ environment variables, sorted, followed by the SERVICE_ labels, sorted. It omits environment variables
// that would become metadata, because they can contain secrets.
func (v variables) all() (all []setting) {
	env, labels := settings{}, settings{}
	for _, line := range v.Env {
		key, value, _ := strings.Cut(line, "=")
		key, ok := strings.CutPrefix(key, prefix)
		if _, name := split(strings.ToUpper(key)); ok && !isMeta(name) {
			env[key] = value
		}
	}
	for key, value := range v.Labels {
		if key, ok := strings.CutPrefix(key, prefix); ok {
			labels[key] = value
		}
	}
	for _, key := range env.sorted() {
		all = append(all, setting{false, key, env[key]})
	}
	for _, key := range labels.sorted() {
		all = append(all, setting{true, key, labels[key]})
	}
	return all
}

// settings splits a container's settings into those set on the container and those inherited from its image. Labels override
// environment variables.
func (c *container) settings() (own, inherited settings, withinLimits bool) {
	all := c.Config.all()
	own, inherited, withinLimits = settings{}, settings{}, len(all) <= maxSettings
	for _, s := range all {
		to := own
		if c.origin.inherits(s) {
			to = inherited
		}
		to[strings.ToUpper(s.key)] = s.value
		withinLimits = withinLimits && len(s.key) <= maxKey && len(s.value) <= maxValue
	}
	return own, inherited, withinLimits
}

// ignores reports whether port is excluded from registration. SERVICE_<port>_IGNORE overrides SERVICE_IGNORE.
func (s settings) ignores(port string) bool {
	value, given := s[port+"_IGNORE"]
	if !given {
		value = s["IGNORE"]
	}
	return isOn(value)
}

// ignoresAll reports whether SERVICE_IGNORE is on and no per-port setting turns it off.
func (s settings) ignoresAll() bool {
	for key, value := range s {
		if _, name := split(key); name == "IGNORE" && !isOn(value) {
			return false
		}
	}
	return isOn(s["IGNORE"])
}

// isOn reports whether a switch such as SERVICE_IGNORE is set.
func isOn(value string) bool {
	on, err := strconv.ParseBool(value)
	return on || (err != nil && value != "")
}
