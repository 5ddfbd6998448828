package rpc

import (
	"strconv"
	"strings"
	"time"
)

// CacheControl is what a request's Cache-Control header demands of a cached reply. Nil accepts any age.
type CacheControl struct {
	MaxAge       time.Duration // 0 demands a server's reply
	StaleIfError time.Duration // replaces a lower MaxAge while no server answers (RFC 5861)
}

// ParseCacheControl returns nil for a header without a limit. It ignores unknown and malformed directives, as RFC 9111 says.
func ParseCacheControl(header string) *CacheControl {
	var c CacheControl
	var limited, revalidates bool
	for directive := range strings.SplitSeq(strings.ToLower(header), ",") {
		name, value, _ := strings.Cut(strings.TrimSpace(directive), "=")
		seconds, err := strconv.ParseUint(strings.Trim(value, `"`), 10, 32)
		switch {
		case name == "must-revalidate":
			revalidates = true
		case name == "max-age" && err == nil:
			c.MaxAge, limited = time.Duration(seconds)*time.Second, true
		case name == "stale-if-error" && err == nil:
			c.StaleIfError = time.Duration(seconds) * time.Second
		}
	}
	switch {
	case revalidates:
		return &CacheControl{StaleIfError: c.StaleIfError}
	case limited:
		return new(c)
	}
	return nil
}

// IsFresh reports whether a reply of the given age may be used without asking a server.
func (c *CacheControl) IsFresh(age time.Duration) bool { return c == nil || age < c.MaxAge }

// AllowsAfterError reports whether a reply of the given age may be used if no server answers.
func (c *CacheControl) AllowsAfterError(age time.Duration) bool {
	return c.IsFresh(age) || age < c.StaleIfError
}
