package configentry

import (
	"strconv"
	"strings"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
)

// MetaUpstreamRate is the service-defaults Meta key that limits new connections per second to
// each upstream. Appending "-NAME" sets the limit for a single upstream. The limit is kept in
// Meta because Consul has no such field, and its clients drop unknown fields when editing an entry.
const MetaUpstreamRate = "upstream-rate"

// UpstreamRate returns the limit of new connections per second to an upstream, or 0 for none.
// e may be nil.
func (e *Entry) UpstreamRate(upstream string) int {
	if e == nil {
		return 0
	}
	text := e.Meta[MetaUpstreamRate]
	for key, value := range e.Meta {
		if catalog.EqualFold(key, MetaUpstreamRate+"-"+upstream) {
			text = value
		}
	}
	rate, _ := strconv.Atoi(text)
	return max(rate, 0)
}

func checkUpstreamRates(meta map[string]string) error {
	for key, value := range meta {
		rate, err := strconv.Atoi(value)
		if strings.HasPrefix(catalog.Fold(key)+"-", MetaUpstreamRate+"-") && (err != nil || rate < 0) {
			return fault.Newf(fault.Invalid, "Meta %q is %q: use a whole number of connections per second, or 0 for no limit", key, value)
		}
	}
	return nil
}
