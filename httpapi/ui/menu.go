package ui

import "slices"

// section is an entry in the navigation menu.
type section struct{ Path, Title string }

// menuGroup is a menu heading with its entries. On a phone, only the current group's entries are shown.
type menuGroup struct {
	Title    string
	Sections []section
}

// Has reports whether the group has an entry with the given path.
func (g menuGroup) Has(path string) bool {
	return slices.ContainsFunc(g.Sections, func(s section) bool { return s.Path == path })
}

func menu() []menuGroup {
	return []menuGroup{
		{"Status", []section{
			{"overview", "Overview"},
			{"datacenters", "Datacenters"},
			{"servers", "Servers"},
			{"changes", "Changes"},
		}},
		{"Catalog", []section{
			{"services", "Services"},
			{"nodes", "Nodes"},
		}},
		{"Traffic", []section{
			{"dns", "DNS"},
			{"zones", "DNS zones"},
			{"drains", "Drains"},
			{"queries", "Queries"},
			{"mesh", "Mesh"},
		}},
		{"Data", []section{
			{"kv", "Key/value"},
			{"sessions", "Locks"},
			{"config", "Config entries"},
			{"events", "Events"},
		}},
		{"Security", []section{
			{"acls", "Access"},
			{"intentions", "Intentions"},
			{"machines", "Machines"},
		}},
	}
}

// sections returns the entries of all groups.
func sections() (all []section) {
	for _, g := range menu() {
		all = append(all, g.Sections...)
	}
	return all
}
