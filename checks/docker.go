package checks

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// dockerSocket is the default address of the Docker engine.
	dockerSocket = "unix:///var/run/docker.sock"
	// dockerShell is the default shell in a container, as documented.
	dockerShell = "/bin/sh"
	// dockerAnswer limits the size of an engine response, other than command output. The largest,
	// the inspect response, is about 2 KiB.
	dockerAnswer = 64 << 10
	// dockerPoll is the polling interval for a command that has closed its output but not yet
	// exited.
	dockerPoll = 50 * time.Millisecond
)

// Docker specifies how to reach the Docker engine. The zero value uses the environment variables
// DOCKER_HOST, DOCKER_TLS_VERIFY and DOCKER_CERT_PATH.
type Docker struct {
	Host    string // such as unix:///var/run/docker.sock or tcp://127.0.0.1:2375
	CertDir string // directory with ca.pem, cert.pem and key.pem; "" disables TLS
}

func (d Docker) withDefaults() Docker {
	if d == (Docker{}) {
		d.Host = os.Getenv("DOCKER_HOST")
		if os.Getenv("DOCKER_TLS_VERIFY") != "" {
			d.CertDir = os.Getenv("DOCKER_CERT_PATH")
			if home, err := os.UserHomeDir(); d.CertDir == "" && err == nil {
				d.CertDir = filepath.Join(home, ".docker")
			}
		}
	}
	if d.Host == "" {
		d.Host = dockerSocket
	}
	return d
}

// engine calls the HTTP API of a Docker engine.
type engine struct {
	base   string
	client *http.Client
}

func newEngine(d Docker) (*engine, error) {
	d = d.withDefaults()
	u, err := url.Parse(d.Host)
	if err != nil {
		return nil, fmt.Errorf("DOCKER_HOST is not a URL: %w", err)
	}
	t := &http.Transport{DisableKeepAlives: true, DisableCompression: true, MaxResponseHeaderBytes: dockerAnswer}
	e := &engine{base: "http://docker", client: &http.Client{Transport: t}}
	switch u.Scheme {
	case "unix":
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", u.Path)
		}
		return e, nil
	case "tcp", "http", "https":
		e.base = "http://" + u.Host
	default:
		return nil, fmt.Errorf("DOCKER_HOST %q is not supported: use unix:///PATH or tcp://HOST:PORT", d.Host)
	}
	if d.CertDir != "" || u.Scheme == "https" {
		e.base = "https://" + u.Host
		t.TLSClientConfig, err = dockerTLS(d.CertDir)
	}
	return e, err
}

func dockerTLS(dir string) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if dir == "" {
		return cfg, nil
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		return nil, fmt.Errorf("could not load the certificates for the Docker engine (DOCKER_CERT_PATH): %w", err)
	}
	cfg.RootCAs = x509.NewCertPool()
	if !cfg.RootCAs.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("the file %s (DOCKER_CERT_PATH) has no certificate in PEM format", filepath.Join(dir, "ca.pem"))
	}
	cert, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		return nil, fmt.Errorf("could not load the certificates for the Docker engine (DOCKER_CERT_PATH): %w", err)
	}
	cfg.Certificates = []tls.Certificate{cert}
	return cfg, nil
}

// call sends a request. The path has no API version, so that it works with every version
// of the engine.
func (e *engine) call(ctx context.Context, method, path string, body any) (*http.Response, error) {
	var in io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		in = bytes.NewReader(data)
	}
	req, err := http.NewRequestWithContext(ctx, method, e.base+path, in)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := e.client.Do(req)
	if err != nil {
		e.client.CloseIdleConnections() // also cancels a pending dial or TLS handshake, which would outlive the request
		return nil, fmt.Errorf("could not connect to the Docker engine: %w", err)
	}
	if resp.StatusCode >= 200 && resp.StatusCode <= 299 {
		return resp, nil
	}
	defer resp.Body.Close() //nolint:errcheck // read as far as it is wanted
	var problem struct{ Message string }
	data, err := io.ReadAll(io.LimitReader(resp.Body, dockerAnswer))
	if err != nil || json.Unmarshal(data, &problem) != nil || problem.Message == "" {
		problem.Message = strings.TrimSpace(string(data))
	}
	return nil, fmt.Errorf("the Docker engine refused the check's request with status %s: %s", resp.Status, problem.Message)
}

// callJSON sends a request and decodes the JSON response.
func (e *engine) callJSON(ctx context.Context, method, path string, body, out any) error {
	resp, err := e.call(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // read to its end
	if err := json.NewDecoder(io.LimitReader(resp.Body, dockerAnswer)).Decode(out); err != nil {
		return fmt.Errorf("could not decode the response of the Docker engine: %w", err)
	}
	return nil
}

// create prepares a command in a container and returns its exec ID.
func (e *engine) create(ctx context.Context, container string, cmd []string) (string, error) {
	var out struct{ ID string }
	err := e.callJSON(ctx, http.MethodPost, "/containers/"+url.PathEscape(container)+"/exec",
		map[string]any{"AttachStdout": true, "AttachStderr": true, "Cmd": cmd}, &out)
	if err == nil && out.ID == "" {
		err = fmt.Errorf("the Docker engine returned no exec ID for the command in container %q: check the engine's log", container)
	}
	return out.ID, err
}

// start runs a prepared command and copies its output until the command closes it.
func (e *engine) start(ctx context.Context, id string, out io.Writer) error {
	resp, err := e.call(ctx, http.MethodPost, "/exec/"+url.PathEscape(id)+"/start", map[string]any{"Detach": false, "Tty": false})
	if err != nil {
		return err
	}
	defer resp.Body.Close() //nolint:errcheck // what was read is all that was wanted
	return demultiplex(out, resp.Body)
}

// inspect reports whether a command is running, and its exit code if it has ended.
func (e *engine) inspect(ctx context.Context, id string) (running bool, code int, err error) {
	var out struct {
		Running  bool
		ExitCode *int
	}
	if err := e.callJSON(ctx, http.MethodGet, "/exec/"+url.PathEscape(id)+"/json", nil, &out); err != nil {
		return false, 0, err
	}
	if out.Running {
		return true, 0, nil
	}
	if out.ExitCode == nil {
		return false, 0,
			fmt.Errorf("the Docker engine returned no exit code of the command with the exec ID %q: check the engine's log", id)
	}
	return false, *out.ExitCode, nil
}

// wait polls until a command that has closed its output exits, and returns the exit code.
func (e *engine) wait(ctx context.Context, id string) (int, error) {
	for {
		running, code, err := e.inspect(ctx, id)
		if err != nil || !running {
			return code, err
		}
		pause := time.NewTimer(dockerPoll)
		select {
		case <-pause.C:
		case <-ctx.Done():
			pause.Stop()
			return 0, ctx.Err()
		}
	}
}

// demultiplex copies the payload of Docker's multiplexed stream from src to dst. Each frame has an
// 8-byte header: the stream number, three zero bytes and the payload length.
func demultiplex(dst io.Writer, src io.Reader) error {
	var head [8]byte
	for {
		switch _, err := io.ReadFull(src, head[:]); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("the Docker engine cut off the output of the check's command; see the engine's log: %w", err)
		case head[0] > 2:
			return fmt.Errorf(
				"the Docker engine sent the command's output with the unknown frame type %d: "+
					"check that DOCKER_HOST is a Docker engine", head[0])
		}
		switch n, err := io.CopyN(dst, src, int64(binary.BigEndian.Uint32(head[4:]))); {
		case errors.Is(err, io.EOF):
			return fmt.Errorf("the Docker engine closed the command's output after %d bytes of a frame: %w", n, io.ErrUnexpectedEOF)
		case err != nil:
			return err
		}
	}
}

// dockerCommand returns the command to run in the container. It uses a shell only if d.Shell is set, or if the command is a single
// argument with spaces or shell characters. This lets checks work in containers that have no shell.
func dockerCommand(d *definition.Check) []string {
	line := len(d.Args) == 1 && strings.ContainsAny(d.Args[0], " \t\n|&;<>()$`\\\"'*?[]#~=%{}!")
	switch {
	case d.Shell == "" && !line:
		return d.Args
	case line:
		return []string{orDefault(d.Shell, dockerShell), "-c", d.Args[0]}
	}
	quoted := make([]string, len(d.Args))
	for i, arg := range d.Args {
		quoted[i] = "'" + strings.ReplaceAll(arg, "'", `'\''`) + "'"
	}
	return []string{d.Shell, "-c", strings.Join(quoted, " ")}
}

func orDefault(s, def string) string {
	if s == "" {
		return def
	}
	return s
}

// dockerProbe returns a probe that runs a command in a container and interprets the exit code like
// a script's. Docker cannot stop a command, so one that times out keeps running, and the probe
// starts no new command until it exits.
func dockerProbe(d *definition.Check, where Docker, timeout time.Duration, maxSize int) probe {
	e, unusable := newEngine(where)
	cmd := dockerCommand(d)
	var left string // exec ID of a timed-out command that may still be running
	return func(ctx context.Context) (catalog.Status, string) {
		if unusable != nil {
			return catalog.Critical, unusable.Error()
		}
		if left != "" {
			if running, _, err := e.inspect(ctx, left); err == nil && running {
				return catalog.Critical,
					fmt.Sprintf("The command of an earlier run, which exceeded the timeout of %s, "+
						"is still running in container %s", timeout, d.DockerContainerID)
			}
			left = ""
		}
		id, err := e.create(ctx, d.DockerContainerID, cmd)
		if err != nil {
			return catalog.Critical, err.Error()
		}
		out := newTail(maxSize)
		code := 0
		if err = e.start(ctx, id, out); err == nil {
			code, err = e.wait(ctx, id)
		}
		switch {
		case err != nil && ctx.Err() != nil:
			left = id
			return catalog.Critical, timedOut(timeout, out)
		case err != nil:
			return catalog.Critical, err.Error()
		}
		return exitStatus(code), out.String()
	}
}
