//go:build linux

package sizes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"consul.internal/test/harness"
)

type request struct{ method, path, body string }

// maxHead is the number of bytes of an answer that the test keeps. Of the rest, it keeps only the checksum.
const maxHead = 4 * mb

// An answer is the reply to an HTTP request, or the output of a command.
type answer struct {
	asked    string
	status   int // or the exit code
	size     int64
	sum      uint32
	head     []byte
	stderr   string
	location string
	cpu      time.Duration // of a command
	err      error
}

func (a *answer) Write(p []byte) (int, error) {
	a.size += int64(len(p))
	a.sum = crc32.Update(a.sum, crc32.IEEETable, p)
	a.head = append(a.head, p[:min(len(p), maxHead-len(a.head))]...)
	return len(p), nil
}

func (a *answer) text() string { return string(a.head) }

func (a *answer) String() string {
	if a.err != nil {
		return fmt.Sprintf("%s: %v", a.asked, a.err)
	}
	return fmt.Sprintf("%s: status %d, %d bytes, %.300q", a.asked, a.status, a.size, a.stderr+string(a.head[:min(300, len(a.head))]))
}

// want returns an error unless the answer is complete, has one of the statuses, and reports no refusal for size.
func (a *answer) want(statuses ...int) error {
	if a.err != nil || !slices.Contains(statuses, a.status) {
		return fmt.Errorf("%v; want status %v", a, statuses)
	}
	if bytes.Contains(a.head, []byte(refusedForSize)) || strings.Contains(a.stderr, refusedForSize) {
		return fmt.Errorf("%v; it reports a refusal for size", a)
	}
	return nil
}

// differs returns an error that shows where two answers part, or nil if they are equal.
func (a *answer) differs(from *answer) error {
	if a.size == from.size && a.sum == from.sum {
		return nil
	}
	at := 0
	for at < min(len(a.head), len(from.head)) && a.head[at] == from.head[at] {
		at++
	}
	at = max(0, at-40)
	return fmt.Errorf("%s: got %d bytes with %.120q, but the leader has %d with %.120q", a.asked, a.size, a.head[at:], from.size, from.head[at:])
}

// open sends a request, and returns the response without reading its body.
func (a *agent) open(ctx context.Context, token string, r request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+a.Addr+":8500"+r.path, strings.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("X-Consul-Token", token)
	if r.method == "POST" && strings.HasPrefix(r.path, "/ui/") {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return a.http.Do(req)
}

func (a *agent) send(ctx context.Context, token string, r request) *answer {
	return a.exchange(ctx, token, r, true)
}

// exchange sends a request. It reads the body only if the body has an end.
func (a *agent) exchange(ctx context.Context, token string, r request, ends bool) *answer {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got := &answer{asked: fmt.Sprintf("%s %s at %s", r.method, r.path, a.name)}
	res, err := a.open(ctx, token, r)
	if got.err = err; err != nil {
		return got
	}
	defer res.Body.Close()
	got.status, got.location = res.StatusCode, res.Header.Get("Location")
	if ends {
		_, got.err = io.Copy(got, res.Body)
	}
	return got
}

func (a *agent) get(ctx context.Context, path string) *answer {
	return a.send(ctx, rootToken, request{"GET", path, ""})
}

// must ends the test unless the request succeeds.
func (a *agent) must(t *testing.T, method, path, body string) *answer {
	t.Helper()
	got := a.send(t.Context(), rootToken, request{method, path, body})
	harness.Must(t, got.want(200))
	return got
}

// command runs a command against an agent.
func (w *world) command(ctx context.Context, a *agent, args ...string) *answer {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	got := &answer{asked: fmt.Sprintf("%q at %s", strings.Join(args, " "), a.name)}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, a.Binary, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = w.dir, got, &stderr, time.Second
	cmd.Env = append(cmd.Environ(), "CONSUL_HTTP_ADDR="+a.Addr+":8500", "CONSUL_HTTP_TOKEN="+rootToken, "HOME="+w.dir)
	got.err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](got.err); ok && exit.Exited() {
		got.status, got.err = exit.ExitCode(), nil
	}
	got.stderr = stderr.String()
	if cmd.ProcessState != nil {
		got.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	return got
}

// lookup returns the number of addresses that the agent's DNS gives for a name. NXDOMAIN is no error.
func (a *agent) lookup(ctx context.Context, name string) (int, error) {
	client := dns.Client{Timeout: 5 * time.Second}
	reply, _, err := client.ExchangeContext(ctx, new(dns.Msg).SetQuestion(name+".", dns.TypeA), a.Addr+":8600")
	if err != nil {
		return 0, fmt.Errorf("%s at %s: %w", name, a.name, err)
	}
	if reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError {
		return 0, fmt.Errorf("%s at %s: got %s", name, a.name, dns.RcodeToString[reply.Rcode])
	}
	return len(reply.Answer), nil
}

// resolves returns an error unless the agent's DNS has an address for the name.
func (a *agent) resolves(ctx context.Context, name string) error {
	n, err := a.lookup(ctx, name)
	if err == nil && n == 0 {
		return fmt.Errorf("%s at %s: got no address", name, a.name)
	}
	return err
}
