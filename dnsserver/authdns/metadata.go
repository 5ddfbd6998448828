package authdns

import (
	"strconv"
	"time"

	"consul.internal/model/catalog"
)

// Service metadata keys that affect DNS answers. These are metadata rather than new fields so
// that existing agents and clients pass them through.
const (
	metaTTL   = "dns-ttl"          // a duration such as 30s
	metaLimit = "dns-answer-limit" // a number above 0
)

// ttlOf returns the shortest dns-ttl in the instances' metadata, or the given default if no
// instance sets one.
func ttlOf(insts []*catalog.Instance, otherwise uint32) uint32 {
	least, found := otherwise, false
	for _, i := range insts {
		text := i.Service.Meta[metaTTL]
		if text == "" { // the usual case; avoids the cost of a parse error
			continue
		}
		d, err := time.ParseDuration(text)
		if err != nil || d < 0 {
			continue
		}
		if ttl := seconds(d); !found || ttl < least {
			least, found = ttl, true
		}
	}
	return least
}

// limitOf returns the smallest dns-answer-limit in the instances' metadata, or 0 for no limit.
func limitOf(insts []*catalog.Instance) int {
	least := 0
	for _, i := range insts {
		text := i.Service.Meta[metaLimit]
		if text == "" {
			continue
		}
		n, err := strconv.Atoi(text)
		if err == nil && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	return least
}
