package command

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"

	"github.com/hashicorp/consul/api"
)

// noAgent wraps an error in connecting to the agent.
type noAgent struct{ error }

func (e noAgent) Unwrap() error { return e.error }

// plainError removes the HTTP client's wrapping from text, which is the message of err.
// It keeps what scripts match: the system's reason, the agent's own text, and any status code that is more specific than a general failure.
func plainError(text string, err error) string {
	status, _ := errors.AsType[api.StatusError](err)
	if status.Body != "" && (status.Code == http.StatusInternalServerError || status.Code == http.StatusBadRequest) {
		return strings.Replace(text, status.Error(), status.Body, 1)
	}
	request, _ := errors.AsType[*url.Error](err)
	dial, _ := errors.AsType[*net.OpError](err)
	if _, ours := errors.AsType[noAgent](err); !ours || request == nil {
		return text
	}
	reason, at := dial.Err, fmt.Sprint(dial.Addr)
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		reason, at = errors.New(lookup.Err), lookup.Name
	} else if errno, ok := errors.AsType[syscall.Errno](err); ok {
		reason = errno
	}
	if u, err := url.Parse(request.URL); err == nil && u.Hostname() == "localhost" && dial.Net == "tcp" {
		at = u.Host // the error names only one of the addresses that were tried
	}
	return strings.Replace(text, request.Error(), fmt.Sprintf(
		`No agent answers at %s (%s). Start one, or set -http-addr if it listens elsewhere, as with client_addr. "consul doctor" finds out why.`,
		at, reason), 1)
}
