package command

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
)

// maxEmptyBody is the length of the longest body that contains no result.
const maxEmptyBody = int64(len("null\n"))

// hiddenResults is a transport that notices when ACLs hide results.
// The agent omits such results without an error, so a command would otherwise report that nothing exists.
type hiddenResults struct {
	http.RoundTripper
	own                            localSecretSender
	filtered, maybeFiltered, wrote atomic.Bool
}

func (h *hiddenResults) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := h.RoundTripper.RoundTrip(r)
	switch {
	case r.Method != http.MethodGet:
		h.wrote.Store(true)
	case err != nil:
	case resp.Header.Get("X-Consul-Results-Filtered-By-Acls") == "true":
		h.filtered.Store(true)
	case r.Header.Get("X-Consul-Token") == "" && resp.Header.Get("X-Consul-Default-Acl-Policy") == "deny" && isEmpty(resp) &&
		h.own.secretFor(r) == nil:
		h.maybeFiltered.Store(true) // the agent never tells a caller without a token that it has filtered
	}
	return resp, err
}

// warn prints what the transport has noticed. It is silent for a command that writes, whose reads are not its result.
func (h *hiddenResults) warn(a *App) {
	switch {
	case h.wrote.Load():
	case h.filtered.Load():
		a.Fail("Warning: the token lacks the rights to read everything, so results may be missing. " +
			"Set another token with -token or CONSUL_HTTP_TOKEN.")
	case h.maybeFiltered.Load():
		a.Fail("Warning: the command has no token, so it may lack the rights to see any results. " +
			"On an enrolled machine run it with sudo, or set a token with -token or CONSUL_HTTP_TOKEN.")
	}
}

// isEmpty reports whether a response says that nothing was found. It leaves the body unread.
func isEmpty(resp *http.Response) bool {
	if resp.ContentLength < 0 || resp.ContentLength > maxEmptyBody {
		return false
	}
	buffered := bufio.NewReader(resp.Body)
	body, _ := buffered.Peek(int(resp.ContentLength)) // the caller's read finds the same error
	resp.Body = struct {
		io.Reader
		io.Closer
	}{buffered, resp.Body}
	if resp.StatusCode == http.StatusNotFound {
		return len(body) == 0
	}
	return slices.Contains([]string{"[]", "{}", "null"}, string(bytes.TrimSpace(body)))
}
