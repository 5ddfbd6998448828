package pools

import (
	"context"

	"consul.internal/gossip"
	"consul.internal/lan"
	"consul.internal/rpc"
)

// flushRequest names the LAN gossip request that flushes DNS caches. Its payload is the DNS name to flush.
const flushRequest = "flush-dns"

// requests returns the handlers for LAN gossip requests, by request name.
func (p *Pools) requests() map[string]func(payload []byte) {
	return map[string]func([]byte){flushRequest: func(name []byte) { p.deps.FlushDNS(string(name)) }}
}

// FlushDNS asks all LAN members to remove name and its subdomains from their DNS caches, and reports which did not confirm.
func (p *Pools) FlushDNS(ctx context.Context, name string) (*rpc.FlushDNSReply, error) {
	pool := p.lan.Load()
	if pool == nil {
		return nil, errNotOpen()
	}
	asked, unconfirmed := flushable(pool.Members())
	silent, err := pool.Request(ctx, flushRequest, []byte(name), asked)
	if err != nil {
		return nil, err
	}
	for _, agent := range silent {
		unconfirmed[agent] = "did not answer; try again"
	}
	return &rpc.FlushDNSReply{Confirmed: len(asked) - len(silent), Unconfirmed: unconfirmed}, nil
}

// flushable returns the members that can confirm a DNS cache flush, and a reason for each member that cannot. Members that have
// left are omitted.
func flushable(members []lan.Member) (able []string, unable map[string]string) {
	unable = map[string]string{}
	for _, m := range members {
		switch {
		case m.Status == gossip.StatusFailed:
			unable[m.Name] = "has failed; if it still runs, flush it by itself"
		case m.Status != gossip.StatusAlive:
		default:
			able = append(able, m.Name)
		}
	}
	return able, unable
}
