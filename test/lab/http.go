package lab

import (
	"io"
	"maps"
	"net"
	"net/http"
	"strings"

	"consul.internal/test/harness"
)

// URL is where the programs of a machine find the agent's HTTP API.
const URL = "http://127.0.0.1:8500"

// Transport connects from the machine. It keeps no idle connection, whose goroutines would outlive the Bubble.
func (n *Node) Transport() *http.Transport {
	return &http.Transport{DialContext: n.cluster.Net.Host(n.IP).DialContext, DisableKeepAlives: true, DisableCompression: true}
}

// Dial opens a TCP connection from the machine, which closes when the test ends.
func (n *Node) Dial(addr string) net.Conn {
	t := n.cluster.T
	t.Helper()
	conn := harness.Good(n.cluster.Net.Host(n.IP).Dial(t.Context(), addr))(t)
	t.Cleanup(func() { _ = conn.Close() }) // the test may have closed it
	return conn
}

// Reply is the response to an HTTP request. Without a response, Status is 0 and Body is the error.
type Reply struct {
	Status int
	Body   string
	Header http.Header
}

// Do sends a request such as "PUT /v1/kv/a BODY" to the agent's HTTP port.
func (n *Node) Do(request string, header http.Header) Reply { return n.DoAt(URL, request, header) }

// DoAt is like Do for another port of the machine.
func (n *Node) DoAt(base, request string, header http.Header) Reply {
	method, path, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(path, " ")
	r, err := http.NewRequestWithContext(n.cluster.T.Context(), method, base+path, strings.NewReader(body))
	if err != nil {
		return Reply{Body: err.Error()}
	}
	maps.Copy(r.Header, header)
	response, err := n.Transport().RoundTrip(r)
	if err != nil {
		return Reply{Body: err.Error()}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return Reply{Body: err.Error()}
	}
	return Reply{response.StatusCode, string(text), response.Header}
}

// Send is like Do for a request with a token.
func (n *Node) Send(token, request string) (status int, body string) {
	reply := n.Do(request, http.Header{"X-Consul-Token": {token}})
	return reply.Status, reply.Body
}
