package configs

import (
	"slices"
	"strconv"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/upstream"
)

// recursors returns the recursor addresses, with templates expanded and duplicates removed.
func (r *resolver) recursors() []upstream.Address {
	var out []upstream.Address
	for _, text := range r.f.Recursors {
		for f := range strings.FieldsSeq(r.loc.expand("recursors", text)) {
			u, err := upstream.Parse(f)
			if host, port, named := hostName(f); err != nil && named {
				out = append(out, r.namedRecursor(f, host, port)...)
				continue
			}
			switch {
			case err != nil && strings.Contains(f, "@"): // the address may contain a password
				r.errorf("recursors", "recursors: %v", err)
			case err != nil:
				r.errorf("recursors", "recursors: %s: %v", f, err)
			case !slices.Contains(out, u):
				out = append(out, u)
			}
		}
	}
	plain := func(a upstream.Address) bool { return a.Transport == upstream.Plain }
	if i := slices.IndexFunc(out, plain); i >= 0 && slices.ContainsFunc(out, func(a upstream.Address) bool { return !plain(a) }) {
		r.warnf("recursors", "recursors: %s is not encrypted, while others are, so queries can be sent in plain text; "+
			"give all recursors as tls:// or https://", out[i])
	}
	return out
}

// hostName parses text as a host name with an optional port, which defaults to 53.
func hostName(text string) (host string, port uint16, ok bool) {
	host, number, found := strings.Cut(text, ":")
	if !found {
		number = "53"
	}
	n, err := strconv.ParseUint(number, 10, 16)
	for label := range strings.SplitSeq(strings.TrimSuffix(host, "."), ".") {
		ok = catalog.ValidDNSLabel(label) && strings.Trim(label, "0123456789") != "" // an all-digit label suggests a mistyped IP address
		if !ok {
			break
		}
	}
	return host, uint16(n), ok && err == nil && n > 0
}

// namedRecursor resolves the host name of a recursor.
func (r *resolver) namedRecursor(text, host string, port uint16) []upstream.Address {
	const advice = "use its IP address to avoid depending on another DNS server"
	if r.checkOnly || r.host.Lookup == nil {
		r.warnf("recursors", "recursors: the address of %s is looked up when the agent starts; %s", text, advice)
		return nil
	}
	addrs, err := r.host.Lookup(host)
	if err != nil || len(addrs) == 0 {
		r.warnf("recursors", "recursors: %s is ignored because it could not be resolved: %v; %s", text, err, advice)
		return nil
	}
	u, err := upstream.ParseAddr(addrs[0].String(), port)
	if err != nil {
		r.errorf("recursors", "recursors: %s: %v", text, err)
		return nil
	}
	r.warnf("recursors", "recursors: %s was resolved to %s, which is used until the next reload; %s", text, u.Addr(), advice)
	return []upstream.Address{upstream.At(u)}
}
