package lab

import (
	"bytes"
	"net/http"
	"slices"
	"strings"

	"consul.internal/cmd/consul/command"
)

// Operator types commands on the machines of a Cluster.
type Operator struct {
	*Cluster
	Commands command.Set
	Token    string
}

// Run checks the exit code of a command and parts of its output, and returns that output. A text that begins with "!" must be absent.
func (o Operator) Run(at, line string, exit int, texts ...string) string {
	o.T.Helper()
	var out bytes.Buffer
	app := &command.App{In: strings.NewReader(""), Out: &out, Err: &out, Transport: o.Nodes[at].Transport()}
	got := o.Commands.Run(app, "", append(strings.Fields(line), "-http-addr="+URL, "-token="+o.Token))
	words := strings.Join(strings.Fields(out.String()), " ")
	wrong := slices.DeleteFunc(slices.Clone(texts), func(text string) bool {
		text, absent := strings.CutPrefix(text, "!")
		return strings.Contains(words, text) != absent
	})
	if got != exit || len(wrong) > 0 {
		o.T.Errorf("%s at %s: got the exit code %d, want %d and %q in:\n%s", line, at, got, exit, wrong, &out)
	}
	return out.String()
}

// Send returns the reply to a request such as "PUT /v1/kv/a BODY", and ends the test unless its status is 200.
func (o Operator) Send(at, request string) string {
	o.T.Helper()
	status, body := o.Nodes[at].Send(o.Token, request)
	if status != http.StatusOK {
		o.T.Fatalf("%s at %s: %d %s", request, at, status, body)
	}
	return body
}
