package clientnet

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"
	"sort"

	"consul.internal/model/catalog"
)

// Place is a client's location from one agent's point of view.
type Place struct {
	Number   uint16 // identifies the place within its Table; 0 for a client outside all networks
	WAN      bool
	Home     string // case-folded; empty for the agent's own datacenter
	Locality catalog.Locality
}

// Away reports whether a client at p may get a different answer for any name than the agent's own machine gets.
func (p *Place) Away() bool { return p.WAN || p.Home != "" }

// Table finds the Place of an address. It is immutable.
type Table struct {
	v4, v6 []span // sorted; each begins with the lowest address of its family
	places []Place
	away   bool
}

// span is a range of addresses with one Place. It ends where the next span begins.
type span struct {
	first number
	place uint16
}

// number is an address in its 16-byte form, which compares faster than a netip.Addr.
type number struct{ high, low uint64 }

func numberOf(a netip.Addr) number {
	b := a.As16()
	return number{binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])}
}

// NewTable returns the table for an agent of the given datacenter. Networks in the agent's configuration file take precedence over those
// in the config entry, and within each list the longest prefix wins. Invalid networks are ignored.
func NewTable(datacenter string, file, entry []Network) *Table {
	t := &Table{places: []Place{{}}}
	numbers := map[Place]uint16{}
	var own, shared layer
	for i, n := range slices.Concat(file, entry[:min(len(entry), maxNetworks)]) {
		p := Place{WAN: n.WAN, Locality: catalog.Locality{Region: n.Region, Zone: n.Zone}}
		if !catalog.EqualFold(n.Datacenter, datacenter) {
			p.Home = catalog.Fold(n.Datacenter)
		}
		if numbers[p] == 0 {
			numbers[p] = uint16(len(t.places))
			t.places = append(t.places, Place{numbers[p], p.WAN, p.Home, p.Locality})
			t.away = t.away || p.Away()
		}
		if i < len(file) {
			own.add(n.CIDR, numbers[p])
		} else {
			shared.add(n.CIDR, numbers[p])
		}
	}
	// A default route in the config entry must not change the location of programs on the agent's own machine.
	shared.add("127.0.0.0/8", 0)
	shared.add("::1/128", 0)
	borders := slices.Concat(own.borders, shared.borders, []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()})
	slices.SortFunc(borders, netip.Addr.Compare)
	for _, a := range borders {
		place := own.find(a)
		if place == 0 {
			place = shared.find(a)
		}
		if spans := t.spansOf(a); len(*spans) == 0 || (*spans)[len(*spans)-1].place != place {
			*spans = append(*spans, span{numberOf(a), place})
		}
	}
	return t
}

func (t *Table) spansOf(a netip.Addr) *[]span {
	if a.Is4() {
		return &t.v4
	}
	return &t.v6
}

// Empty reports whether the table has no networks.
func (t *Table) Empty() bool { return len(t.places) == 1 }

// AnyAway reports whether Place.Away is true for any network.
func (t *Table) AnyAway() bool { return t.away }

// Find returns the place of a client, whose address may be the zero Addr. It does not allocate.
func (t *Table) Find(client netip.Addr) *Place {
	if !client.IsValid() {
		return &t.places[0]
	}
	spans := *t.spansOf(client)
	return &t.places[spans[search(spans, numberOf(client))].place]
}

// Scope returns the EDNS client subnet scope for a client: the shortest prefix within which all addresses have the same place
// (RFC 7871, section 7.2.1). It does not allocate.
func (t *Table) Scope(client netip.Addr) int {
	if !client.IsValid() {
		return 0
	}
	spans, n, scope := *t.spansOf(client), numberOf(client), 0
	at := search(spans, n)
	if at > 0 {
		low, borrow := bits.Sub64(spans[at].first.low, 1, 0)
		scope = commonBits(n, number{spans[at].first.high - borrow, low}) + 1
	}
	if at+1 < len(spans) {
		scope = max(scope, commonBits(n, spans[at+1].first)+1)
	}
	return max(scope-(128-client.BitLen()), 0)
}

// search returns the index of the span that contains n.
func search(spans []span, n number) int {
	return sort.Search(len(spans), func(i int) bool {
		first := &spans[i].first
		return first.high > n.high || (first.high == n.high && first.low > n.low)
	}) - 1
}

func commonBits(a, b number) int {
	if a.high != b.high {
		return bits.LeadingZeros64(a.high ^ b.high)
	}
	return 64 + bits.LeadingZeros64(a.low^b.low)
}

// layer holds one list of networks while a Table is built.
type layer struct {
	places  map[netip.Prefix]uint16
	lengths [129]bool    // the prefix lengths in places
	borders []netip.Addr // the first address of each network, and the first one after it
}

// add adds a network, unless it is invalid or the layer has it already.
func (l *layer) add(cidr string, place uint16) {
	p, err := netip.ParsePrefix(cidr)
	if err != nil || l.places[p] != 0 {
		return
	}
	if l.places == nil {
		l.places = map[netip.Prefix]uint16{}
	}
	l.places[p], l.lengths[p.Bits()] = place, true
	l.borders = append(l.borders, p.Addr())
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	if last, _ := netip.AddrFromSlice(b); last.Next().IsValid() {
		l.borders = append(l.borders, last.Next())
	}
}

// find returns the place of the most specific network that contains a, or 0.
func (l *layer) find(a netip.Addr) uint16 {
	for length := a.BitLen(); length >= 0; length-- {
		if !l.lengths[length] {
			continue
		}
		if place, ok := l.places[netip.PrefixFrom(a, length).Masked()]; ok {
			return place
		}
	}
	return 0
}
