package steered

import (
	"maps"
	"sync"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/condition"
	"consul.internal/steer"
)

const (
	// maxListings and maxListed limit the listings, and the names in all of them. Readers of the whole catalog do not count, so
	// that no crowd can lock out a proxy. They need only two listings for each locality.
	maxListings = 256
	maxListed   = 1 << 15
	// maxUnfit limits the refused audiences that are remembered. It is the size of the token cache.
	maxUnfit = 4096
	// listingIdle is how long an unused listing keeps its place. Traefik polls every 15 s.
	listingIdle = time.Minute
)

// audience identifies the readers that get the same lists.
type audience struct {
	rights                 acl.CatalogRights
	client                 steer.Client
	onlyPassing, translate bool
}

// listings keeps a listing for each audience, and refuses new audiences beyond the limits.
type listings struct {
	mu      sync.Mutex
	all     map[audience]*listing
	unfit   map[audience]listSize // the lists for which there was no room, so that a retry costs no pass over the names
	refused time.Time             // when an audience was last refused
}

// of returns the listing for a reader.
func (ls *listings) of(q *question, who *acl.Principal) (*listing, error) {
	a := audience{who.CatalogRights(), q.Client, q.OnlyPassing, q.Translate}
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.all[a] == nil {
		count, total := ls.used()
		wanted := ls.unfit[a].names
		if !a.rights.Whole && (count >= maxListings || (wanted > 0 && total+wanted > maxListed)) {
			return nil, ls.refuse()
		}
		ls.all[a] = newListing(a, q, who)
	}
	ls.all[a].used = time.Now()
	return ls.all[a], nil
}

// resize records how many names a listing has. If there is no room for them, it drops the listing.
func (ls *listings) resize(l *listing, names int) error {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if names > l.names && !l.rights.Whole {
		limit := maxListed
		if l.names > 0 {
			limit += maxListed / 4 // a few new services must not cost an admitted reader its list
		}
		if _, total := ls.used(); total-l.names+names > limit {
			delete(ls.all, l.audience)
			if len(ls.unfit) < maxUnfit {
				ls.unfit[l.audience] = listSize{names: names, at: time.Now()}
			}
			return ls.refuse()
		}
	}
	l.names = names
	return nil
}

// used returns the listings and names that count towards the limits. The caller holds ls.mu.
func (ls *listings) used() (count, names int) {
	for _, l := range ls.all {
		if !l.rights.Whole {
			count, names = count+1, names+l.names
		}
	}
	return count, names
}

// refuse records a refusal, and returns its error. The caller holds ls.mu.
func (ls *listings) refuse() error {
	ls.refused = time.Now()
	return fault.Newf(fault.Unavailable,
		"the steered port keeps lists for at most %d different sets of rights, with %d names in all, and has no room for this token's: %s",
		maxListings, maxListed, condition.SteeredPortCrowded.Next())
}

// crowded reports whether a reader was refused lately.
func (ls *listings) crowded() bool {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	return time.Since(ls.refused) < listingIdle
}

// expire drops the listings whose readers have gone.
func (ls *listings) expire() {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	maps.DeleteFunc(ls.all, func(_ audience, l *listing) bool { return time.Since(l.used) > listingIdle })
	maps.DeleteFunc(ls.unfit, func(_ audience, s listSize) bool { return time.Since(s.at) > listingIdle })
}
