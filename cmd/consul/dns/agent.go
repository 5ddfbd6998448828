package dns

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/dnszone"
)

// agent is a client for the agent's /v1/dns endpoints.
type agent struct {
	c   *command.Command
	raw *api.Raw
}

// withAgent sets c.Do to check the arguments, connect to the agent and call do. The parameters least and most bound the number of
// arguments; most is -1 for no limit. An error is printed as "Error <doing>: <error>".
func withAgent(c *command.Command, doing string, least, most int, do func(agent, []string) error) *command.Command {
	c.Do = func(args []string) error {
		if len(args) < least {
			return c.UsageError(fmt.Sprintf("Too few arguments (expected %d, got %d)", least, len(args)))
		}
		if most >= 0 && len(args) > most {
			return c.UsageError(fmt.Sprintf("Too many arguments (expected %d, got %d)", most, len(args)))
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		err = do(agent{c, client.Raw()}, args)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errDeclined):
			return command.Exit(1)
		}
		return command.AdviseNoLeader(command.Failure("Error %s: %s", doing, err))
	}
	return c
}

// errDeclined ends a command with exit code 1 and no further message. Return it after printing the reason, for example when the
// user does not confirm.
var errDeclined = command.Exit(1)

func contextWith(q url.Values) context.Context {
	return command.WithParameters(context.Background(), q)
}

func (a agent) get(path string, q url.Values, out any) error {
	_, err := a.raw.Query(path, out, a.c.Query().WithContext(contextWith(q)))
	return a.refusalOf(err)
}

func (a agent) put(path string, q url.Values, in any) (out dnszone.Result, err error) {
	_, err = a.raw.Write(path, in, &out, a.c.Write().WithContext(contextWith(q)))
	return out, a.refusalOf(err)
}

func (a agent) delete(path string, q url.Values) error {
	_, err := a.raw.Delete(path, a.c.Query().WithContext(contextWith(q)))
	return a.refusalOf(err)
}

// refusal is an agent's answer with a status other than 200.
type refusal api.StatusError

func (r refusal) Error() string { return r.Body }

// refusalOf converts an HTTP status error to a refusal, whose text is the agent's response body. After a 404 it also requests the
// zone list. If that is a 404 too, the agent does not support DNS zones, and the error says so.
func (a agent) refusalOf(err error) error {
	status, ok := errors.AsType[api.StatusError](err)
	if !ok {
		return err
	}
	if status.Code == http.StatusNotFound {
		q := a.c.Query()
		q.AllowStale = true // the question is about the agent, so it needs no leader
		_, err := a.raw.Query(zonesPath, new([]dnszone.Description), q)
		if command.HTTPStatus(err) == http.StatusNotFound {
			return command.ErrNoRoute
		}
	}
	return refusal(status)
}

// statusOf returns the status of a refusal, or 0.
func statusOf(err error) int {
	r, _ := errors.AsType[refusal](err)
	return r.Code
}

const zonesPath = "/v1/dns/zones"

// zonePath returns the API path of a zone. The zone name must be canonical.
func zonePath(zone string) string { return zonesPath + "/" + dnszone.Display(zone) }

// parseZone returns the canonical name of a zone. It rejects the root zone, which cannot be written in an API path.
func parseZone(text string) (string, error) {
	e, err := dnszone.Create(text)
	if err != nil {
		return "", err
	}
	return e.Name(), nil
}

// ifIndex returns the parameters of a check-and-set.
func ifIndex(index uint64) url.Values { return url.Values{"cas": {strconv.FormatUint(index, 10)}} }

func records(n int) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}
