package command

import (
	"flag"
	"fmt"
	"slices"
	"strings"
)

// Exclusive marks the named flags as mutually exclusive.
func (c *Command) Exclusive(names ...string) { c.ExclusiveUnless("", names...) }

// ExclusiveUnless is like Exclusive, unless the flag with the first name is given.
func (c *Command) ExclusiveUnless(exception string, names ...string) {
	c.rules = append(c.rules, func(given map[string]bool) string {
		var found []string
		for _, name := range names {
			if given[name] {
				found = append(found, "-"+name)
			}
		}
		if len(found) < 2 || given[exception] {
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

// Narrowing marks flags that take one value, and select or limit what a destructive command acts on. Repeating such a flag with
// another value is an error, because only the last value would count. A value may follow an empty one, which means "not set".
func (c *Command) Narrowing(names ...string) {
	c.rules = append(c.rules, func(map[string]bool) string {
		for _, name := range names {
			values := c.given[name]
			for i := 1; i < len(values); i++ {
				if values[i-1] != "" && values[i] != values[i-1] {
					return fmt.Sprintf("-%s is given %d times with different values, but only one can count: give it once", name, len(values))
				}
			}
		}
		return ""
	})
}

// NonEmpty makes an empty value of the named flags an error. Otherwise an unset shell variable could silently make the command affect
// more than intended. Other flags accept an empty value, which scripts use to mean "not set".
func (c *Command) NonEmpty(names ...string) {
	c.rules = append(c.rules, func(map[string]bool) string {
		for _, name := range names {
			if c.givenEmpty(name) {
				return fmt.Sprintf("-%s is empty: give it a value, or leave it out", name)
			}
		}
		return ""
	})
}

// givenEmpty reports whether the command line leaves a flag with an empty value, or a List with an empty item.
func (c *Command) givenEmpty(name string) bool {
	values := c.given[name]
	if len(values) == 0 {
		return false
	}
	if _, repeatable := c.Flags.Lookup(name).Value.(*List); repeatable {
		return slices.Contains(values, "")
	}
	return values[len(values)-1] == ""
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
