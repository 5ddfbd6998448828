package configs

import (
	"fmt"

	"consul.internal/model/configentry"
)

// configEntries decodes and validates the entries in config_entries.bootstrap. Only servers in
// the primary datacenter store these entries.
func (r *resolver) configEntries(used bool) []*configentry.Entry {
	const key = "config_entries.bootstrap"
	list := r.f.ConfigEntries.Bootstrap
	if len(list) > 0 && !used {
		r.warnf(key, "%s has no effect here: only servers in the primary datacenter write config entries", key)
	}
	var out []*configentry.Entry
	first := map[string]int{}
	for i, raw := range list {
		e, err := configentry.Decode(raw)
		if err == nil {
			err = e.Prepare()
		}
		if err != nil {
			r.errorf(key, "%s[%d]: %v", key, i, err)
			continue
		}
		for _, w := range e.Warnings(nil) {
			r.warnf(key, "%s[%d]: %s", key, i, w)
		}
		name := e.Kind + "/" + e.Name
		if at, twice := first[name]; twice {
			r.errorf(key, "%s[%d]: %s is already defined at %s", key, i, name, fmt.Sprintf("%s[%d]", key, at))
		}
		first[name] = i
		out = append(out, e)
	}
	return out
}

type configEntryFile struct {
	Bootstrap []map[string]any `hcl:"bootstrap" doc:"config entries to create"`
}
