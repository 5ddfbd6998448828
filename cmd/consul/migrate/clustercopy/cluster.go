package clustercopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/fault"
	"consul.internal/internal/sleep"
	"golang.org/x/sync/errgroup"
)

const (
	// MaxAnswer is the maximum response size in bytes. It is large because all keys are read in one
	// request, to get a consistent snapshot.
	MaxAnswer = 2 << 30
	// attempts and firstPause define the retry backoff. The pauses double and total about 16 s,
	// enough to outlast an election or a restart.
	attempts   = 7
	firstPause = 250 * time.Millisecond
	// workers is the number of concurrent requests.
	workers = 8
)

// Cluster is one side of a migration.
type Cluster struct {
	Client  *consulhttp.Client
	Name    string        // "source" or "destination"
	Timeout time.Duration // per request
	Waiting func(error)   // called before a request's first retry; optional
	// KeyPrefix restricts the copy of the KV store to keys with this prefix.
	KeyPrefix string

	limited bool // ACLs may filter responses silently; set by Migration.Prepare
}

// unusable wraps an error that means no further request can succeed. See Fatal.
type unusable struct{ error }

// Fatal reports whether err aborts the whole migration, rather than just one entry or kind.
func Fatal(err error) bool {
	_, is := errors.AsType[unusable](err)
	return is
}

// Do sends an idempotent request, retrying temporary errors. It implements bridge.Doer.
func (c *Cluster) Do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error) {
	return c.send(ctx, method, path, in, out, true)
}

// create sends a non-idempotent request. It retries only if the attempt is known to have had no effect.
func (c *Cluster) create(ctx context.Context, method, path string, in any) error {
	_, err := c.send(ctx, method, path, in, nil, false)
	return err
}

func (c *Cluster) write(ctx context.Context, method, path string, in any) error {
	_, err := c.Do(ctx, method, path, in, nil)
	return err
}

func (c *Cluster) send(ctx context.Context, method, path string, in, out any, repeatable bool) (consulhttp.Meta, error) {
	for attempt, timeouts := 1, 0; ; attempt++ {
		bounded, cancel := context.WithTimeout(ctx, c.Timeout)
		meta, err := c.Client.Do(bounded, method, path, in, out)
		if err != nil && bounded.Err() != nil {
			timeouts++
			err = fmt.Errorf("the cluster's agent did not answer within %v; check it, or raise -timeout: %w",
				c.Timeout, context.DeadlineExceeded)
		}
		cancel()
		status := consulhttp.Status(err)
		switch {
		case err == nil:
			return meta, nil
		case ctx.Err() != nil:
			return meta, unusable{ctx.Err()}
		case c.tokenEnded(ctx, path, status):
			return meta, unusable{fmt.Errorf(
				"the %s does not know the token (%w): it has expired, was deleted, or is that of the other cluster", c.Name, err)}
		case !temporary(err):
			return meta, fmt.Errorf("the %s: %w", c.Name, err)
		}
		err = fmt.Errorf("the %s at %s: %w", c.Name, c.Client.URL, err)
		noEffect := status.Code == http.StatusTooManyRequests ||
			(strings.Contains(status.Text, "No cluster leader") && status.Reason != fault.UnconfirmedWrite)
		if attempt == attempts || timeouts == 2 || (!repeatable && !noEffect) {
			return meta, unusable{err}
		}
		if attempt == 1 && c.Waiting != nil {
			c.Waiting(err)
		}
		sleep.For(ctx, max(status.RetryAfter, firstPause<<(attempt-1)))
	}
}

// tokenEnded reports whether status means that c's ACL token is invalid. On an ACL path, the same error may just mean that the
// requested object is missing. tokenEnded then reads /v1/acl/token/self to decide.
func (c *Cluster) tokenEnded(ctx context.Context, path string, status consulhttp.StatusError) bool {
	const self = "/v1/acl/token/self"
	if status.Code != http.StatusForbidden || !strings.Contains(status.Text, "ACL not found") {
		return false
	}
	return path == self || !strings.HasPrefix(path, "/v1/acl/") || Fatal(c.write(ctx, http.MethodGet, self, nil))
}

func temporary(err error) bool {
	switch status := consulhttp.Status(err); status.Code {
	case 0:
		_, network := errors.AsType[net.Error](err)
		return network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	case http.StatusInternalServerError: // Consul also returns 500 for invalid entries
		for _, text := range []string{"No cluster leader", "leadership lost", "No known Consul servers", "rpc error getting client"} {
			if strings.Contains(status.Text, text) {
				return true
			}
		}
		return status.Reason == fault.UnconfirmedWrite
	default:
		return status.Code == http.StatusTooManyRequests || status.Code >= http.StatusBadGateway
	}
}

// Check verifies that the source and destination are reachable and are different clusters.
func Check(ctx context.Context, from, to *Cluster) error {
	var ids [2]string
	for i, c := range []*Cluster{from, to} {
		var leader string
		if _, err := c.Do(ctx, http.MethodGet, "/v1/status/leader", nil, &leader); Fatal(err) {
			return err
		} else if err != nil {
			return fmt.Errorf(
				"%w: check that %s has the scheme and port of an agent's HTTP API, no path of a web page, "+
					"and that the TLS options fit", err, c.Client.URL)
		}
		// Leaders in separate networks may have the same address, so compare a server's node ID too.
		var servers []struct{ ID string }
		if _, err := c.Do(ctx, http.MethodGet, "/v1/catalog/service/consul", nil, &servers); Fatal(err) {
			return err
		}
		if len(servers) > 0 {
			ids[i] = leader + servers[0].ID
		}
	}
	if ids[0] != "" && ids[0] == ids[1] {
		return errors.New("source and destination are the same cluster: set -http-addr to an agent of the new one")
	}
	return nil
}

// each runs the callback on every item, with at most limit calls in parallel. It stops at the first
// error.
func each[T any](ctx context.Context, limit int, items []T, do func(context.Context, T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for _, item := range items {
		g.Go(func() error {
			if ctx.Err() != nil {
				return unusable{ctx.Err()}
			}
			return do(ctx, item)
		})
	}
	return g.Wait()
}
