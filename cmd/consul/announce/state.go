package announce

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver/readiness"
)

// stateTimeout is longer than the agent's timeout for its own query.
const stateTimeout = 3 * time.Second

func stateCommand(a *command.App) *command.Command {
	c := a.New("consul dns state [options]", "Says whether the agent should get DNS queries",
		`Prints ready, stale or down, and the reason. A stale agent answers from memory, and
should keep its queries unless another one is ready. It needs no token on loopback, and
agent:read from elsewhere.

Exit code 0: ready or stale; 2: down; 1: the state is unknown.`).WithClient(false).WithResult()
	up := c.Flags.Bool("up", false, "Print nothing, and exit with 0 for ready or stale and otherwise with 1, "+
		"as a container's health check should. This needs no token at any address, and no server.")
	return c.DoWithClient(func(client *api.Client) error {
		ctx, cancel := context.WithTimeout(context.Background(), stateTimeout)
		defer cancel()
		if *up {
			return checkUp(ctx, client)
		}
		status, err := ReadStatus(ctx, client)
		if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT) || errors.Is(err, context.DeadlineExceeded) {
			status = silent(err)
		} else if err != nil {
			return command.Failure("Error reading the agent's state: %s", err)
		}
		c.Result(status)
		c.Say("%s: %s", status.State, status.Reason)
		if status.State == readiness.Down {
			return command.Exit(2)
		}
		return nil
	})
}

// checkUp returns an error unless the agent is ready or stale.
func checkUp(ctx context.Context, client *api.Client) error {
	_, err := client.Raw().Query(readiness.UpPath, new(struct{}), new(api.QueryOptions).WithContext(ctx))
	if err == nil || err == io.EOF { // the reply has no body; the EOF of a broken connection is wrapped
		return nil
	}
	return command.Failure("Error: the agent is not up: %s", err)
}

// ReadStatus asks an agent for its state.
func ReadStatus(ctx context.Context, client *api.Client) (status readiness.Status, err error) {
	_, err = client.Raw().Query(readiness.Path, &status, new(api.QueryOptions).WithContext(ctx))
	switch refusal, _ := errors.AsType[api.StatusError](err); {
	case refusal.Code == http.StatusServiceUnavailable && json.Unmarshal([]byte(refusal.Body), &status) == nil:
		return status, nil
	case refusal.Code == http.StatusNotFound:
		return status, command.ErrNoRoute
	}
	return status, err
}

func silent(err error) readiness.Status {
	if errors.Is(err, syscall.ECONNREFUSED) {
		return readiness.Status{State: readiness.Down, Reason: command.Failure("%s", err).Error()}
	}
	return readiness.Status{State: readiness.Down, Reason: "the agent does not answer: " + err.Error()}
}
