package containers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// engine is a client for the Docker API, which Podman also implements. Request paths omit the API version, so that every engine
// release accepts them.
type engine struct {
	transport *http.Transport // used instead of an http.Client, so that redirects are not followed
}

func newEngine(socket string, deps Deps) engine {
	return engine{&http.Transport{
		DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: 64 << 10,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return deps.Dial(ctx, "unix", socket) },
	}}
}

// statusError is an HTTP status other than 200 from the engine. It omits the response body, which could quote a container's
// environment.
type statusError int

func (e statusError) Error() string {
	return fmt.Sprintf("the engine answered with status %d; see its log", int(e))
}

// get sends a GET request and returns the response body. The agent never uses any other HTTP method with the engine.
func (e engine) get(ctx context.Context, path string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://engine"+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := e.transport.RoundTrip(req)
	if err != nil {
		e.transport.CloseIdleConnections() // also cancels a pending dial, which would outlive the request
		return nil, fmt.Errorf("no answer from the engine; check that it runs, and that the agent may use containers.socket: %w", err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(statusError(resp.StatusCode), resp.Body.Close())
	}
	return resp.Body, nil
}

func (e engine) read(ctx context.Context, path string, into any) error {
	body, err := e.get(ctx, path)
	if err != nil {
		return err
	}
	defer body.Close() //nolint:errcheck // nothing was written
	if err := json.NewDecoder(io.LimitReader(body, maxReply)).Decode(into); err != nil {
		return fmt.Errorf("the engine's reply is incomplete, invalid or larger than %d MiB: %w", maxReply>>20, err)
	}
	return nil
}

// listEntry is a container in the engine's list.
type listEntry struct {
	ID    string
	Names []string
}

// list returns the running containers.
func (e engine) list(ctx context.Context) (all []listEntry, err error) {
	err = e.read(ctx, "/containers/json", &all)
	switch {
	case err != nil:
		return nil, err
	case all == nil:
		return nil, errors.New("the reply is not a list of containers: check that containers.socket belongs to Docker or Podman")
	case len(all) > maxContainers:
		return nil, fmt.Errorf("the engine runs %d containers; the limit is %d", len(all), maxContainers)
	}
	return all, nil
}

// container has the fields of an inspected container that registrations depend on.
type container struct {
	ID, Name string
	Image    string // the image's ID
	State    struct {
		Running, Paused, Restarting bool
		StartedAt                   time.Time
		Health                      struct{ Status string }
	}
	Config struct {
		variables
		Image        string // the image's name
		ExposedPorts map[string]any
		StopSignal   string
		StopTimeout  *int // in seconds
	}
	HostConfig struct {
		NetworkMode  string
		PortBindings map[string][]binding
	}
	NetworkSettings struct {
		Ports    map[string][]binding
		Networks map[string]struct{ IPAddress, GlobalIPv6Address string }
	}

	origin origin
	owners []*container // chain of containers whose network namespace this one shares, nearest first
}

// variables holds the labels and environment variables of a container or image. A container's variables include those inherited
// from its image.
type variables struct {
	Labels map[string]string
	Env    []string
}

// binding is a published port.
type binding struct{ HostIP, HostPort string }

// inspect returns the container with an ID or name, or nil if it does not exist any more.
func (e engine) inspect(ctx context.Context, id string) (*container, error) {
	c := new(container)
	switch err := e.read(ctx, "/containers/"+url.PathEscape(id)+"/json", c); {
	case errors.Is(err, statusError(http.StatusNotFound)):
		return nil, nil
	case err != nil:
		return nil, err
	case !strings.HasPrefix(c.ID, id) && c.name() != id:
		return nil, errors.New("the engine's reply is not about this container")
	}
	return c, nil
}

// image returns the variables of the image with an ID or name.
func (e engine) image(ctx context.Context, name string) (variables, error) {
	var reply struct{ Config variables }
	err := e.read(ctx, (&url.URL{Path: "/images/" + name + "/json"}).EscapedPath(), &reply)
	return reply.Config, err
}
