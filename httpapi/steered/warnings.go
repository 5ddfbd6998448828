package steered

import (
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// A shortfall is the log line for a reason why a client of the steered port does not get what the rules ask for.
type shortfall string

const (
	localToken shortfall = "a client of the steered port gets no instances of a remote datacenter, because its token is local; " +
		"give it a global token"
	lostTags shortfall = "the steered port returns an instance without its tags or guards, because it is of another service or may be " +
		"in a branch, and no local instance of the name has such tags to lend; see docs/guides/proxies.md"
	hiddenName shortfall = "the steered port does not list a name, because its instances have lost their key=value tags, and a proxy " +
		"would publish them without their guards; register a local instance with the name's tags, see docs/guides/proxies.md"
	mixedIdentities shortfall = "the steered port gives a mesh client only the service's own instances of one datacenter, although a rule " +
		"leads elsewhere, because the client expects one identity; split by subsets instead, see docs/guides/proxies.md"
	missingWeightTag shortfall = "the steered port cannot give Traefik the shares of a name, because only some of its instances have " +
		"a tag that ends in " + weightTag + "; give that tag to all of them"
)

// warning is the key by which log lines are throttled.
type warning struct {
	shortfall
	service, datacenter string
}

// warn logs a shortfall of the asked name, at most every ten minutes. datacenter may be empty.
func (c *computation) warn(s shortfall, datacenter string) {
	if !c.h.warnings.Allow(warning{s, c.q.Service, catalog.Fold(datacenter)}, 10*time.Minute) {
		return
	}
	fields := []zap.Field{zap.String("service", c.q.Service)}
	if datacenter != "" {
		fields = append(fields, zap.String("datacenter", datacenter))
	}
	c.h.deps.Log.Warn(string(s), fields...)
}

// warnOfLocalToken logs that a remote target was skipped because of the caller's token. The client sees only a shorter list.
func (c *computation) warnOfLocalToken(choice *steer.Choice) {
	for _, l := range c.lookups {
		if l.filtered && errors.Is(l.err, fault.Denied) && slices.ContainsFunc(choice.Targets, l.isOf) {
			c.warn(localToken, l.datacenter)
		}
	}
}
