package watch

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"consul.internal/internal/loopback"
	"consul.internal/internal/redact"
)

const (
	// IndexVariable is the environment variable that passes the index to a Program.
	IndexVariable = "CONSUL_INDEX"
	// indexHeader is the request header that passes the index to a URL handler.
	indexHeader = "X-Consul-Index"
	// DefaultTimeout is the default timeout for a URL handler, the same as Consul's.
	DefaultTimeout = 10 * time.Second
	// grace is how long to keep reading a program's output after it exits or is killed. Its
	// children could otherwise hold the pipe open forever.
	grace = time.Second
	// maxAnswer is how much of a URL handler's response is read, enough for an error message.
	maxAnswer = 64 << 10
	// shell is the shell to use if $SHELL is not set.
	shell = "/bin/sh"
)

// Shell returns the arguments that run line in the user's shell.
func Shell(line string) []string {
	path := os.Getenv("SHELL")
	if path == "" {
		path = shell
	}
	return []string{path, "-c", line}
}

// Command returns a command for args, which must not be empty. Its whole process group is killed
// when ctx is done. If leftover children keep its output open, Run returns exec.ErrWaitDelay
// rather than waiting for them.
func Command(ctx context.Context, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = grace
	return cmd
}

// Program is a handler that runs a command for each change, with the result as JSON on its
// standard input.
type Program struct {
	Args     []string
	Out, Err io.Writer
}

// Run runs the program and waits for it to exit. If ctx is done first, the program and its
// children are killed.
func (p *Program) Run(ctx context.Context, index uint64, value any) error {
	if len(p.Args) == 0 {
		return errors.New("the watch handler has no program to run: set args")
	}
	text, err := encode(value)
	if err != nil {
		return err
	}
	cmd := Command(ctx, p.Args)
	cmd.Env = append(os.Environ(), IndexVariable+"="+strconv.FormatUint(index, 10))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(text), p.Out, p.Err
	// It is not an error if the program succeeded but a background child still holds the pipe.
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return err
	}
	return nil
}

// URL is a handler that sends each result as JSON in an HTTP request.
type URL struct {
	Path          string
	Method        string // defaults to POST
	Header        map[string][]string
	Timeout       time.Duration // defaults to DefaultTimeout
	TLSSkipVerify bool
	Out           io.Writer // optional; receives the response body
}

// Run sends value once, without retrying. A status of 300 or above is an error.
func (u *URL) Run(ctx context.Context, index uint64, value any) error {
	text, err := encode(value)
	if err != nil {
		return err
	}
	timeout, method := u.Timeout, u.Method
	if timeout == 0 {
		timeout = DefaultTimeout
	}
	if method == "" {
		method = http.MethodPost
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, u.Path, bytes.NewReader(text))
	if err != nil { // the error can quote any part of the URL
		return errors.New("the watch handler has an invalid URL or method: correct http_handler_config")
	}
	for name, values := range u.Header {
		for _, v := range values {
			req.Header.Add(name, v)
		}
		if http.CanonicalHeaderKey(name) == "Host" && len(values) > 0 {
			req.Host = values[0]
		}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set(indexHeader, strconv.FormatUint(index, 10))
	transport := &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DialContext:       loopback.Dial,
		DisableKeepAlives: true, // changes are rare
		TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: u.TLSSkipVerify},
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = redact.Webhook(failed.URL) // the URL of the last redirect, if there was one
	}
	if err != nil {
		return err
	}
	if u.Out != nil {
		_, err = io.Copy(u.Out, io.LimitReader(resp.Body, maxAnswer))
	}
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		return err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("the watch handler at %s answered with status %s: see the log of that program", redact.Webhook(u.Path), resp.Status)
	}
	return nil
}

func encode(value any) ([]byte, error) {
	text, err := json.Marshal(value)
	return append(text, '\n'), err
}

// CommandLine returns the program to run and its arguments. If shell is true, args are joined into one command line for the user's
// shell.
func CommandLine(args []string, shell bool) []string {
	if shell {
		return Shell(strings.Join(args, " "))
	}
	return args
}
