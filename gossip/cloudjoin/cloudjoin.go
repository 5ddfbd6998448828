// Package cloudjoin resolves items of retry_join such as "provider=aws tag_key=role", by running
// the program consul-discover. Items may contain secrets, so they appear neither in the program's
// arguments nor in errors.
package cloudjoin

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// Program is the name of the helper executable that queries cloud providers.
	Program = "consul-discover"
	// Timeout bounds one run of Program. Logging in and querying a provider takes a few seconds.
	Timeout = 30 * time.Second
	// maxOutput caps the bytes kept from each output stream, enough for about 50,000 addresses.
	maxOutput = 1 << 20
)

var (
	pair      = regexp.MustCompile(`^\s*([^\s="\\]+)\s*=\s*("(?:[^"\\]|\\.)*"|[^\s="]+)(?:\s+|$)`)
	secretKey = regexp.MustCompile(`(?i)secret|token|password|access_key|api_key`)
)

// Is reports whether a retry_join item names a cloud provider.
func Is(item string) bool { return strings.Contains(item, "provider=") }

// parse returns the KEY=VALUE settings in item. On error it returns the settings parsed so far.
func parse(item string) (map[string]string, error) {
	settings := map[string]string{}
	for n := 1; item != ""; n++ {
		m := pair.FindStringSubmatch(item)
		if m == nil {
			return settings, fmt.Errorf(`setting %d is not KEY=VALUE: put values with spaces or = in double quotes`, n)
		}
		if _, twice := settings[m[1]]; twice {
			return settings, fmt.Errorf("the cloud provider's setting %.40q is set twice in retry_join: keep one", m[1])
		}
		settings[m[1]] = m[2]
		if text, err := strconv.Unquote(m[2]); err == nil {
			settings[m[1]] = text
		}
		item = item[len(m[0]):]
	}
	if settings["provider"] == "" {
		return settings, fmt.Errorf("the provider has no name: \"%s -h\" lists the names", Program)
	}
	return settings, nil
}

// Check returns an error if an item is not a list of KEY=VALUE with a provider.
func Check(item string) error {
	if _, err := parse(item); err != nil {
		return fmt.Errorf("%s: %w", Describe(item), err)
	}
	return nil
}

// Describe returns a retry_join item in a form that is safe to log. A provider item is reduced
// to the provider's name.
func Describe(item string) string {
	if !Is(item) {
		return item
	}
	settings, _ := parse(item) // Check reports syntax errors
	return fmt.Sprintf("provider=%.20s", settings["provider"])
}

// Find returns the path of Program, looking next to the running executable and then in PATH.
func Find() (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := exec.LookPath(filepath.Join(filepath.Dir(self), Program)); err == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath(Program)
	if err != nil {
		return "", errors.New("joining by cloud provider needs the program " + Program +
			", which is neither beside consul nor in PATH: install the package, or run \"make install-discover\"")
	}
	return path, nil
}

// Addrs resolves item to host or host:port addresses. It returns an error if none are found.
func Addrs(ctx context.Context, item string) ([]string, error) {
	path, err := Find()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", Describe(item), err)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var out, errs head
	cmd := exec.CommandContext(ctx, path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(item), &out, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // providers may spawn credential helpers
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 5 * time.Second
	err = cmd.Run()
	addrs := strings.Fields(string(out))
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf(
			"%s: %s was stopped without a result (time limit %v): check that this machine reaches the provider's API",
			Describe(item), Program, Timeout)
	case err != nil:
		return nil, fmt.Errorf("%s: %s failed (%w): %.500q", Describe(item), Program, err, withoutSecrets(string(errs), item))
	case len(out) == maxOutput:
		return nil, fmt.Errorf("%s: %s printed more than %d bytes: select fewer machines", Describe(item), Program, maxOutput)
	case len(addrs) == 0:
		return nil, fmt.Errorf("%s: the provider has no matching machine: check the tags and the region", Describe(item))
	}
	return addrs, nil
}

func withoutSecrets(text, item string) string {
	settings, _ := parse(item) // validated when the configuration was loaded
	for key, value := range settings {
		if value != "" && secretKey.MatchString(key) {
			text = strings.ReplaceAll(text, value, "hidden")
		}
	}
	return strings.TrimSpace(text)
}

// head keeps the first maxOutput bytes that are written to it.
type head []byte

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), maxOutput-len(*h))]...)
	return len(p), nil
}
