package command

import (
	"errors"
	"math"
	"regexp"
	"time"
)

var leadingDays = regexp.MustCompile(`^([0-9.]+)d([0-9].*)?$`)

// ParseDuration is like time.ParseDuration, but also accepts the unit "d" for 24 hours, as in 30d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	days, rest := "0", text
	if m := leadingDays.FindStringSubmatch(text); m != nil {
		days, rest = m[1], m[2]
		if rest == "" {
			rest = "0"
		}
	}
	hours, badDays := time.ParseDuration(days + "h")
	d, badRest := time.ParseDuration(rest)
	if badDays != nil || badRest != nil || hours > (math.MaxInt64-max(d, 0))/24 {
		return 0, errors.New("give a duration in d, h, m or s, such as 30d or 1h30m")
	}
	return 24*hours + d, nil
}

type duration time.Duration

func (d *duration) String() string { return time.Duration(*d).String() }

func (d *duration) Set(text string) error {
	parsed, err := ParseDuration(text)
	*d = duration(parsed)
	return err
}

// LongDuration registers a flag for a duration that may be given in days.
func (c *Command) LongDuration(name string, value time.Duration, usage string) *time.Duration {
	c.Flags.Var((*duration)(&value), name, usage)
	return &value
}
