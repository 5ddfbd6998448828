package authdns

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math/bits"
	"net/netip"
	"slices"

	"consul.internal/model/catalog"
	"consul.internal/steer"
)

// Agent identifies this agent and its locality. Clients that Settings.ClientLocalities does not list are assumed to be on the
// agent's node.
type Agent struct {
	Node, ID string
	Locality catalog.Locality
}

// network is an entry of Settings.ClientLocalities.
type network struct {
	prefix   netip.Prefix
	locality catalog.Locality
	number   int // the same for networks with equal localities; see Zone.Locate
}

// maxNetworks limits the size of Settings.ClientLocalities, because each locality-dependent query scans the list.
const maxNetworks = 4096

// CheckLocalities returns an error if Settings.ClientLocalities is invalid.
func CheckLocalities(m map[string]catalog.Locality) error {
	_, err := parseNetworks(m)
	return err
}

// parseNetworks returns the networks with the longest prefix first.
func parseNetworks(m map[string]catalog.Locality) ([]network, error) {
	if len(m) > maxNetworks {
		return nil, fmt.Errorf("%d networks are listed; the maximum is %d", len(m), maxNetworks)
	}
	var out []network
	numbers, seen := map[catalog.Locality]int{}, map[netip.Prefix]bool{}
	for _, text := range slices.Sorted(maps.Keys(m)) {
		p, err := netip.ParsePrefix(text)
		switch l := m[text]; {
		case err != nil || p.Addr().Is4In6():
			return nil, fmt.Errorf("%q is not a network such as 10.1.0.0/16 or fd00:1::/48", text)
		case p != p.Masked():
			return nil, fmt.Errorf("%q has bits set after its prefix: write %s", text, p.Masked())
		case seen[p]:
			return nil, fmt.Errorf("%q is listed twice", text)
		case l == catalog.Locality{}:
			return nil, fmt.Errorf("%q needs a region or a zone", text)
		default:
			numbers[l], seen[p] = cmp.Or(numbers[l], len(numbers)+1), true
			out = append(out, network{p, l, numbers[l]})
		}
	}
	slices.SortStableFunc(out, func(a, b network) int { return b.prefix.Bits() - a.prefix.Bits() })
	return out, nil
}

// Locate returns a number that identifies the client's locality. It is 0 for a client outside Settings.ClientLocalities, which has
// the agent's locality. scope is the EDNS client subnet scope: the prefix length within which all addresses get the same number
// (RFC 7871, section 7.2.1). Locate does not allocate.
func (z *Zone) Locate(client netip.Addr) (locality, scope int) {
	n, scope := z.networkOf(client)
	if n == nil {
		return 0, scope
	}
	return n.number, scope
}

func (z *Zone) networkOf(client netip.Addr) (found *network, scope int) {
	for i := range z.networks {
		n := &z.networks[i]
		if n.prefix.Addr().BitLen() != client.BitLen() {
			continue
		}
		common := commonBits(client, n.prefix.Addr())
		if common >= n.prefix.Bits() {
			return n, max(scope, n.prefix.Bits())
		}
		scope = max(scope, common+1)
	}
	return nil, scope
}

// commonBits returns the length of the prefix that two addresses of one family share.
func commonBits(a, b netip.Addr) int {
	aHigh, aLow := halves(a)
	bHigh, bLow := halves(b)
	n := bits.LeadingZeros64(aHigh ^ bHigh)
	if n == 64 {
		n += bits.LeadingZeros64(aLow ^ bLow)
	}
	return n - (128 - a.BitLen())
}

func halves(a netip.Addr) (high, low uint64) {
	b := a.As16()
	return binary.BigEndian.Uint64(b[:8]), binary.BigEndian.Uint64(b[8:])
}

// ClientAt returns the location of a client address: its entry in Settings.ClientLocalities, or else the agent's node and locality.
func (z *Zone) ClientAt(client netip.Addr) steer.Client {
	if n, _ := z.networkOf(client); n != nil {
		return steer.Client{Datacenter: z.opt.Datacenter, Locality: n.locality}
	}
	return steer.Client{Datacenter: z.opt.Datacenter, Node: z.opt.Agent.Node, Locality: z.opt.Agent.Locality}
}

// ClientKey returns the hash by which sticky traffic policies identify a client. It hashes the client's address, or the agent's
// node ID if that address is loopback or unknown. It does not allocate.
func (z *Zone) ClientKey(client netip.Addr) uint64 {
	if !client.IsValid() || client.IsLoopback() {
		return z.agentKey
	}
	high, low := halves(client)
	return steer.Mix(steer.Mix(high) ^ low)
}
