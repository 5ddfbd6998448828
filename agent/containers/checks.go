package containers

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"consul.internal/checks"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	defaultInterval = 10 * time.Second
	// maxTimeout caps a check's timeout, so that one container cannot tie up the agent's probe slots.
	maxTimeout = time.Minute
)

// take removes the setting CHECK_<name> and returns its value. Check settings that are never taken are later reported as unused.
func (s settings) take(name string) string {
	value := s["CHECK_"+name]
	delete(s, "CHECK_"+name)
	return value
}

// duration is like take, but parses the value as a duration. It returns 0 if the setting is absent.
func (s settings) duration(name string) (time.Duration, error) {
	text := s.take(name)
	d, err := time.ParseDuration(text)
	if text != "" && (err != nil || d <= 0) {
		return 0, fmt.Errorf("SERVICE_CHECK_%s must be a duration such as 10s", name)
	}
	return d, nil
}

// checks returns the checks that the settings in values define for the service at e. Network checks always connect to e; no setting
// can change the address.
func (conv *converter) checks(values settings, e endpoint) ([]definition.Check, error) {
	all, err := conv.probes(values, e)
	if err != nil {
		return nil, err
	}
	ttl, err := values.duration("TTL")
	if err != nil {
		return nil, err
	}
	if ttl > 0 {
		all = append(all, definition.Check{TTL: conv.atLeast("TTL", ttl)})
	}
	var status catalog.Status
	if len(all) > 0 {
		status = catalog.Status(values.take("INITIAL_STATUS"))
	}
	if status != "" && !status.Valid() {
		return nil, errors.New("SERVICE_CHECK_INITIAL_STATUS must be passing, warning or critical")
	}
	for i := range all { // Put the container ID in Notes, so that a new container's checks count as changed and run immediately.
		all[i].Status, all[i].Notes = status, fmt.Sprintf("Defined by the container %.12s", conv.container.ID)
	}
	for _, name := range values.sorted() {
		switch {
		case !strings.HasPrefix(name, "CHECK_"), values[name] == "":
		case name == "CHECK_SCRIPT", name == "CHECK_CMD":
			conv.notef("%s is ignored, because containers cannot define scripts: give the container a health check of its own", prefix+name)
		default:
			conv.notef("%q has no effect: docs/reference/sources.md lists the settings of each kind of check", prefix+name)
		}
	}
	return all, nil
}

// probes returns the checks that connect to the service.
func (conv *converter) probes(values settings, e endpoint) (all []definition.Check, err error) {
	addr := e.at.String()
	for _, scheme := range []string{"HTTP", "HTTPS"} {
		path := values.take(scheme)
		if path == "" {
			continue
		}
		if path[0] != '/' || strings.ContainsFunc(path, func(c rune) bool { return c <= ' ' || c > '~' || strings.ContainsRune(`"\#`, c) }) {
			return nil, fmt.Errorf("SERVICE_CHECK_%s must be a path such as /health", scheme)
		}
		method := cmp.Or(values.take(scheme+"_METHOD"), http.MethodGet)
		if method != http.MethodGet && method != http.MethodHead {
			return nil, fmt.Errorf("SERVICE_CHECK_%s_METHOD must be GET or HEAD", scheme)
		}
		d := definition.Check{HTTP: strings.ToLower(scheme) + "://" + addr + path, Method: method, Interval: defaultInterval}
		if d.Validate() != nil { // drop the error, whose text contains the path
			return nil, fmt.Errorf("SERVICE_CHECK_%s has an invalid escape sequence: write %% as %%25", scheme)
		}
		all = append(all, d)
	}
	if isOn(values.take("TCP")) {
		all = append(all, definition.Check{TCP: addr})
	}
	if isOn(values.take("GRPC")) {
		all = append(all, definition.Check{GRPC: addr, GRPCUseTLS: isOn(values.take("GRPC_USE_TLS"))})
	}
	if len(all) == 0 {
		return nil, nil
	}
	interval, err1 := values.duration("INTERVAL")
	timeout, err2 := values.duration("TIMEOUT")
	skipVerify := isOn(values.take("TLS_SKIP_VERIFY"))
	switch {
	case err1 != nil || err2 != nil:
		return nil, cmp.Or(err1, err2)
	case e.hosts:
		conv.notef("its checks are ignored, because a port in the host's network may be another program's: " +
			"give the container a health check of its own")
		return nil, nil
	case e.udp:
		conv.notef("the checks of its UDP port %s are ignored, because they use TCP: name the port, as in SERVICE_80_CHECK_TCP", e.port)
		return nil, nil
	case timeout > maxTimeout:
		conv.notef("SERVICE_CHECK_TIMEOUT is lowered to %v", maxTimeout)
	}
	for i := range all {
		all[i].Interval, all[i].Timeout = conv.atLeast("INTERVAL", cmp.Or(interval, defaultInterval)), min(timeout, maxTimeout)
		all[i].TLSSkipVerify = skipVerify
	}
	return all, nil
}

func (conv *converter) atLeast(name string, d time.Duration) time.Duration {
	if d < checks.MinInterval {
		conv.notef("SERVICE_CHECK_%s is raised to %v", name, checks.MinInterval)
	}
	return max(d, checks.MinInterval)
}
