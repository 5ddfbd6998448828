package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"consul.internal/internal/consulhttp"
	"consul.internal/internal/sleep"
	"golang.org/x/sync/errgroup"
)

const (
	// MaxAnswer bounds one answer. All keys come in one, so that they are of one moment.
	MaxAnswer = 2 << 30
	// attempts and firstPause let a request outlast an election or a restart: the pauses double, and
	// add up to 16 s.
	attempts   = 7
	firstPause = 250 * time.Millisecond
	// workers is the number of concurrent requests.
	workers = 8
)

// Cluster is one side of a migration.
type Cluster struct {
	Client  *consulhttp.Client
	Name    string        // "source" or "destination"
	Timeout time.Duration // of one request
	Waiting func(error)   // called when a request is repeated for the first time; optional

	limited bool // the token may lack rights without the answers saying so; set by Check
}

// unusable is an error after which no other request can succeed.
type unusable struct{ error }

// Fatal reports whether an error ends the migration, and not only one entry or kind.
func Fatal(err error) bool {
	_, is := errors.AsType[unusable](err)
	return is
}

// Do sends a request that may be repeated. It implements consulhttp.Doer.
func (c *Cluster) Do(ctx context.Context, method, path string, in, out any) (consulhttp.Meta, error) {
	return c.send(ctx, method, path, in, out, true)
}

// create sends a request that is only repeated if it has certainly had no effect.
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
			err = fmt.Errorf("the cluster's agent did not answer within %v; check it, or raise -timeout: %w", c.Timeout, context.DeadlineExceeded)
		}
		cancel()
		status := consulhttp.Status(err)
		switch {
		case err == nil:
			return meta, nil
		case ctx.Err() != nil:
			return meta, unusable{ctx.Err()}
		case c.tokenEnded(ctx, path, status):
			return meta, unusable{fmt.Errorf("the %s does not know the token (%w): it has expired, was deleted, or is that of the other cluster", c.Name, err)}
		case !temporary(err):
			return meta, fmt.Errorf("the %s: %w", c.Name, err)
		}
		err = fmt.Errorf("the %s at %s: %w", c.Name, c.Client.URL, err)
		if attempt == attempts || timeouts == 2 || !repeatable && status.Code != http.StatusTooManyRequests && !strings.Contains(status.Text, "No cluster leader") {
			return meta, unusable{err}
		}
		if attempt == 1 && c.Waiting != nil {
			c.Waiting(err)
		}
		sleep.For(ctx, max(status.RetryAfter, firstPause<<(attempt-1)))
	}
}

// tokenEnded reports whether the request's token is invalid. Reads of missing ACL entries have the
// same answer, so another request decides.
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
	case http.StatusInternalServerError: // also the status of invalid entries
		for _, text := range []string{"No cluster leader", "leadership lost", "No known Consul servers", "may or may not have happened", "rpc error getting client"} {
			if strings.Contains(status.Text, text) {
				return true
			}
		}
		return false
	default:
		return status.Code == http.StatusTooManyRequests || status.Code >= http.StatusBadGateway
	}
}

// Check returns an error unless both clusters answer and are not the same.
func Check(ctx context.Context, from, to *Cluster) error {
	var ids [2]string
	for i, c := range []*Cluster{from, to} {
		var leader string
		if _, err := c.Do(ctx, http.MethodGet, "/v1/status/leader", nil, &leader); Fatal(err) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: check that %s has the scheme and port of an agent's HTTP API, no path of a web page, and that the TLS options fit", err, c.Client.URL)
		}
		// Behind a tunnel two leaders may have one address, so their node IDs count too.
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
	// Neither the anonymous token nor older versions get the header for filtered results.
	meta, err := from.Do(ctx, http.MethodGet, "/v1/acl/policies", nil, nil)
	if Fatal(err) {
		return err
	}
	from.limited = consulhttp.Status(err).Code == http.StatusForbidden && !meta.DefaultAllow
	return nil
}

// each calls do for all items, at most limit at a time, until one returns an error.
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
