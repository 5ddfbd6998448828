package definition

import (
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"consul.internal/internal/fault"
	"consul.internal/internal/redact"
)

// CheckKind identifies how a check determines health. Its values are those of catalog.Check.Type.
type CheckKind string

// The kinds of checks.
const (
	TTLCheck       CheckKind = "ttl"
	HTTPCheck      CheckKind = "http"
	TCPCheck       CheckKind = "tcp"
	UDPCheck       CheckKind = "udp"
	GRPCCheck      CheckKind = "grpc"
	H2PINGCheck    CheckKind = "h2ping"
	ScriptCheck    CheckKind = "script"
	DockerCheck    CheckKind = "docker"
	OSServiceCheck CheckKind = "os_service"
	AliasCheck     CheckKind = "alias"
)

// Kind returns the kind of the check, or "" if the definition has none.
func (d *Check) Kind() CheckKind {
	if k := d.kinds(); len(k) > 0 {
		return k[0]
	}
	return ""
}

// kinds returns every kind whose fields are set in d.
func (d *Check) kinds() []CheckKind {
	var out []CheckKind
	add := func(given bool, k CheckKind) {
		if given {
			out = append(out, k)
		}
	}
	add(d.AliasNode != "" || d.AliasService != "", AliasCheck)
	add(d.HTTP != "", HTTPCheck)
	add(d.TCP != "", TCPCheck)
	add(d.UDP != "", UDPCheck)
	add(d.GRPC != "", GRPCCheck)
	add(d.H2PING != "", H2PINGCheck)
	add(d.DockerContainerID != "", DockerCheck)
	add(len(d.Args) > 0 && d.DockerContainerID == "", ScriptCheck)
	add(d.OSService != "", OSServiceCheck)
	add(d.TTL > 0, TTLCheck)
	return out
}

// RunsCommands reports whether the check runs a command, on the host or in a container. Such checks
// must be enabled in the agent's configuration.
func (d *Check) RunsCommands() bool { return len(d.Args) > 0 || d.DockerContainerID != "" }

// Validate returns an error if the definition is invalid. It does not check names and
// IDs.
func (d *Check) Validate() error {
	for _, part := range []func() error{d.validateKind, d.validateNumbers, d.validateTarget} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

func (d *Check) validateKind() error {
	kind := d.Kind()
	needsInterval := kind != "" && kind != TTLCheck && kind != AliasCheck
	switch {
	case d.Interval > 0 && d.TTL > 0:
		return fault.Newf(fault.Invalid, "Interval and TTL cannot both be specified")
	case needsInterval && d.Interval <= 0:
		return fault.Newf(fault.Invalid, "Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks")
	case kind == AliasCheck && d.Interval > 0:
		return fault.Newf(fault.Invalid, "Interval cannot be set for Alias checks")
	case kind == AliasCheck && d.TTL > 0:
		return fault.Newf(fault.Invalid, "TTL must be not be set for Alias checks")
	case kind == "" || d.TTL < 0:
		return fault.Newf(fault.Invalid, "TTL must be > 0 for TTL checks")
	}
	if kinds := d.kinds(); len(kinds) > 1 {
		words := make([]string, len(kinds))
		for i, k := range kinds {
			words[i] = string(k)
		}
		return fault.Newf(fault.Invalid, "a check can have only one kind, but this one is %s; define separate checks",
			strings.Join(words, " and "))
	}
	return nil
}

func (d *Check) validateNumbers() error {
	for _, n := range []struct {
		name  string
		value int64
	}{
		{"Interval", int64(d.Interval)},
		{"Timeout", int64(d.Timeout)},
		{"DeregisterCriticalServiceAfter", int64(d.DeregisterCriticalServiceAfter)},
		{"SuccessBeforePassing", int64(d.SuccessBeforePassing)},
		{"FailuresBeforeWarning", int64(d.FailuresBeforeWarning)},
		{"FailuresBeforeCritical", int64(d.FailuresBeforeCritical)},
	} {
		if n.value < 0 {
			return fault.Newf(fault.Invalid, "%s must not be negative in a check", n.name)
		}
	}
	switch {
	case d.OutputMaxSize < 0:
		return fault.Newf(fault.Invalid, "OutputMaxSize must be positive in a check")
	case d.FailuresBeforeWarning > d.FailuresBeforeCritical:
		return fault.Newf(fault.Invalid, "FailuresBeforeWarning can't be higher than FailuresBeforeCritical")
	case d.ExposedPort < 0 || d.ExposedPort > 65535:
		return fault.Newf(fault.Invalid, "ExposedPort %d must be between 0 and 65535", d.ExposedPort)
	case d.Status != "" && !d.Status.Valid():
		return fault.Newf(fault.Invalid, "Bad check status %q: use passing, warning or critical", string(d.Status))
	}
	return nil
}

// validateURL rejects an invalid URL of an HTTP check. The error quotes neither credentials nor the query.
func validateURL(text string) error {
	shown := redact.URL(text)
	u, err := url.Parse(text)
	switch invalid, _ := errors.AsType[*url.Error](err); {
	case err == nil:
	case strings.Contains(text, "@"): // the parser cannot tell where the password ends
		return fault.Newf(fault.Invalid, "the check's HTTP is not a URL: percent-encode the special characters in its user and password")
	default:
		return fault.Newf(fault.Invalid, "the check's HTTP is not a URL: parse %q: %w", shown, invalid.Err)
	}
	if (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return fault.Newf(fault.Invalid, "HTTP must be a URL such as http://127.0.0.1:8080/health, not %q", shown)
	}
	if u.Port() == "" {
		return nil
	}
	if n, err := strconv.Atoi(u.Port()); err != nil || n < 1 || n > 65535 {
		return fault.Newf(fault.Invalid, "HTTP: the port of %q must be between 1 and 65535", shown)
	}
	return nil
}

// validateTarget rejects invalid addresses.
func (d *Check) validateTarget() error {
	switch {
	case d.HTTP != "":
		if err := validateURL(d.HTTP); err != nil {
			return err
		}
		if !validMethod(d.Method) {
			return fault.Newf(fault.Invalid, "Method %q is not an HTTP method such as GET or POST", d.Method)
		}
		return validHeader(d.Header)
	case d.TCP != "":
		return hostPort("TCP", d.TCP)
	case d.UDP != "":
		return hostPort("UDP", d.UDP)
	case d.H2PING != "":
		return hostPort("H2PING", d.H2PING)
	case d.GRPC != "":
		addr, _, _ := strings.Cut(d.GRPC, "/")
		return hostPort("GRPC", addr)
	case d.DockerContainerID != "":
		if len(d.Args) == 0 {
			return fault.Newf(fault.Invalid, "a docker check needs Args, the command to run in the container")
		}
		if !validContainer(d.DockerContainerID) {
			return fault.Newf(fault.Invalid, "DockerContainerID %q is not a valid ID or name of a container", d.DockerContainerID)
		}
	case d.OSService != "":
		if !validUnit(d.OSService) {
			return fault.Newf(fault.Invalid, "OSService %q is not a valid name of a systemd service", d.OSService)
		}
	}
	return nil
}

// validContainer reports whether id has only characters that Docker permits in IDs and
// names.
func validContainer(id string) bool {
	for i := range len(id) {
		c := id[i]
		separator := i > 0 && strings.IndexByte("_.-", c) >= 0
		if !isAlphanumeric(c) && !separator {
			return false
		}
	}
	return true
}

// isAlphanumeric reports whether c is an ASCII letter or digit.
func isAlphanumeric(c byte) bool {
	letter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
	return letter || ('0' <= c && c <= '9')
}

func validHeader(header map[string][]string) error {
	for name, values := range header {
		if before, _, whole := strings.Cut(name, ":"); whole { // the rest may be a secret
			return fault.Newf(fault.Invalid, "Header %q is followed by a colon: give only the name as the key, and the values as a list", before)
		}
		if !httpguts.ValidHeaderFieldName(name) {
			return fault.Newf(fault.Invalid, "Header %q is not the name of an HTTP header: use letters, digits and hyphens", name)
		}
		for _, v := range values {
			if !httpguts.ValidHeaderFieldValue(v) {
				return fault.Newf(fault.Invalid, "Header %s has a value with control characters: remove them", name)
			}
		}
	}
	return nil
}

func hostPort(field, addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port == "" || strings.ContainsAny(host+port, "/?#@ ") {
		return fault.Newf(fault.Invalid, "%s must be HOST:PORT, not %q", field, addr)
	}
	// Ports may be names, such as localhost:https.
	n, err := strconv.ParseInt(port, 10, 64)
	numeric := err == nil || errors.Is(err, strconv.ErrRange)
	if numeric && (n < 1 || n > 65535) {
		return fault.Newf(fault.Invalid, "%s: the port of %q must be between 1 and 65535", field, addr)
	}
	return nil
}

// validMethod reports whether m is a token (RFC 9110, section 5.6.2). "" means GET.
func validMethod(m string) bool {
	for i := range len(m) {
		c := m[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte("\"(),/:;<=>?@[\\]{}", c) >= 0 {
			return false
		}
	}
	return true
}

// maxUnitName is the maximum length of a unit name; see systemd.unit(5).
const maxUnitName = 255

// validUnit reports whether name is a valid systemd unit name. It rejects glob patterns, which
// systemctl would accept.
func validUnit(name string) bool {
	if len(name) > maxUnitName {
		return false
	}
	for i := range len(name) {
		c := name[i]
		if !isAlphanumeric(c) && strings.IndexByte(":-_.\\@", c) < 0 {
			return false
		}
	}
	return true
}
