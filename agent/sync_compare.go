package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

const (
	// pageBytes is the size of the replies of a comparison.
	pageBytes = 1 << 20
	// maxPages ends a comparison with a server that never sends a last page.
	maxPages = 1024
	// firstComparisons is how often a starting agent tries to read its checks before it sends changes without them. The first
	// comparison keeps a restart from changing the status of an instance, so an election must not make the agent skip it.
	firstComparisons = 3
)

// errUncompared marks the error of a pass that has sent all changes, although its comparison has failed.
var errUncompared = errors.New("the changes are sent")

// comparisons is what the comparisons so far have shown. Only the run goroutine accesses it.
type comparisons struct {
	ownsName  bool // the catalog has this agent's node under its name, or the name is free
	succeeded bool
	unread    int // comparisons that have found the node, but could not read all its entries
	failures  int // consecutive passes that have ended with errUncompared
}

// allowWrites reports whether changes may be sent after a failed comparison.
func (c *comparisons) allowWrites() bool {
	return c.ownsName && (c.succeeded || c.unread >= firstComparisons)
}

func (s *Syncer) compare(ctx context.Context) error {
	// Read from the leader: older data would repeat or revert recent changes.
	req := rpc.NodeRequest{Node: s.cfg.NodeName, ReadOptions: rpc.ReadOptions{Target: s.target("")}, Entries: rpc.Page{Bytes: pageBytes}}
	first, err := s.readOwnNode(ctx, &req)
	if err != nil {
		return err
	}
	services, checks, err := s.readEntries(ctx, req, first)
	if err != nil {
		s.comparisons.unread++
		return err
	}
	s.comparisons = comparisons{ownsName: true, succeeded: true}
	s.sight.read(first.Node)
	s.state.compare(first.Node, services, checks)
	return nil
}

// readOwnNode returns the node with its first page of services. If necessary, it first takes the name over from another node.
func (s *Syncer) readOwnNode(ctx context.Context, req *rpc.NodeRequest) (*rpc.NodeReply, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	node, err := rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, req)
	if err != nil {
		return nil, err
	}
	s.comparisons.ownsName = false
	if s.isOtherNode(node.Node) {
		if err := s.claimName(ctx, node.Node); err != nil {
			return nil, err
		}
		node, err = rpc.Call(ctx, s.deps.Caller, rpc.CatalogNode, req) // read again, to find and remove the previous node's services
	} else if node.Node == nil {
		node, err = s.takeOverFormerName(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	if s.isOtherNode(node.Node) { // the other agent has taken the name back
		return nil, errNameTaken
	}
	s.comparisons.ownsName = true
	return node, nil
}

// readEntries returns all services and checks of the node whose first page of services is given.
func (s *Syncer) readEntries(ctx context.Context, req rpc.NodeRequest, first *rpc.NodeReply) ([]*catalog.Service, []*catalog.Check, error) {
	services := first.Services
	if first.Next != "" {
		rest := req
		rest.Entries.From = first.Next
		more, err := readPages(ctx, s.deps.Caller, rpc.CatalogNode, rest, func(r *rpc.NodeReply) ([]*catalog.Service, string) {
			return r.Services, r.Next
		})
		if err != nil {
			return nil, nil, err
		}
		services = append(services, more...)
	}
	checks, err := readPages(ctx, s.deps.Caller, rpc.HealthNode, req, func(r *rpc.ChecksReply) ([]*catalog.Check, string) {
		return r.Checks, r.Next
	})
	return services, checks, err
}

// readPages returns the items of all pages from req.Entries on.
func readPages[Reply, Item any](ctx context.Context, c rpc.Caller, m rpc.Method[rpc.NodeRequest, Reply], req rpc.NodeRequest,
	content func(*Reply) (items []Item, next string)) (all []Item, err error) {
	for range maxPages {
		bounded, cancel := context.WithTimeout(ctx, callTimeout)
		out, err := rpc.Call(bounded, c, m, new(req))
		cancel()
		if err != nil {
			return nil, err
		}
		items, next := content(out)
		if all = append(all, items...); next == "" {
			return all, nil
		}
		req.Entries.From = next
	}
	return nil, fmt.Errorf("they exceed the limit of %d MiB", maxPages*pageBytes>>20)
}

// awaitComparison waits after a pass that has ended with errUncompared. It reports whether the next pass must compare, as opposed to
// only sending a new change.
func (s *Syncer) awaitComparison(ctx context.Context, full <-chan time.Time) (compare bool) {
	look := time.NewTicker(leaderPoll)
	defer look.Stop()
	for led := s.deps.HasLeader(); ; {
		select {
		case <-ctx.Done():
			return false
		case <-s.changes:
			return false
		case <-s.asked:
			return false
		case <-full:
			return true
		case <-s.now:
			return true
		case <-look.C:
			was := led
			if led = s.deps.HasLeader(); led && !was {
				return true
			}
		}
	}
}
