package command

import (
	"flag"
	"fmt"
	"slices"
	"strings"
)

// Exclusive marks the named flags as mutually exclusive.
func (c *Command) Exclusive(names ...string) {
	c.rules = append(c.rules, func(given map[string]bool) string {
		var found []string
		for _, name := range names {
			if given[name] {
				found = append(found, "-"+name)
			}
		}
		if len(found) < 2 {
			return ""
		}
		return "Cannot specify both " + strings.Join(found, " and ")
	})
}

// Requires makes it an error to set the named flag without at least one of the other listed flags,
// because it would have no effect. Listed flags that the command does not define are ignored.
func (c *Command) Requires(name string, with ...string) {
	c.rules = append(c.rules, func(given map[string]bool) string {
		for _, other := range with {
			if given[other] {
				return ""
			}
		}
		if !given[name] {
			return ""
		}
		known := slices.DeleteFunc(slices.Clone(with), func(n string) bool { return c.Flags.Lookup(n) == nil })
		return fmt.Sprintf("-%s can only be used with -%s", name, strings.Join(known, " or -"))
	})
}

// flagError returns an error message if the combination of flags is invalid, else "".
func (c *Command) flagError() string {
	given := map[string]bool{}
	c.Flags.Visit(func(f *flag.Flag) {
		// Treat -cas=false and -session="" as unset; scripts use them to mean "no flag".
		off := f.DefValue == "" || f.DefValue == "0" || f.DefValue == "false"
		given[f.Name] = !off || f.Value.String() != f.DefValue
	})
	given["format"] = given["format"] || c.WantsJSON() // the flag's value has no text
	for _, rule := range c.rules {
		if text := rule(given); text != "" {
			return text
		}
	}
	return ""
}

// RefuseEmpty returns an error if one of the named flags was given an empty value. Otherwise an unset shell variable could silently
// make the command affect more than intended.
func (c *Command) RefuseEmpty(names ...string) (err error) {
	c.Flags.Visit(func(f *flag.Flag) {
		if slices.Contains(names, f.Name) && f.Value.String() == "" {
			err = fmt.Errorf("-%s is empty: give it a value, or leave it out", f.Name)
		}
	})
	return err
}
