package observe

import (
	"path/filepath"

	"consul.internal/internal/fault"
)

// Config configures dnstap and the query log. The zero value disables both.
type Config struct {
	Tap      Tap      `hcl:"dnstap" doc:"stream of all queries and answers; disabled unless socket is set"`
	QueryLog QueryLog `hcl:"query_log" doc:"query log; disabled unless path or sample is set"`
}

// Tap configures dnstap (https://dnstap.info).
type Tap struct {
	Socket string `hcl:"socket" doc:"path of the Unix socket that a dnstap receiver listens on"`
	Sample int    `hcl:"sample" doc:"send one in every N queries; 0 sends all"`
}

// QueryLog configures the query log.
type QueryLog struct {
	Path     string `hcl:"path" doc:"file with one JSON object per line; default is the agent's log"`
	Sample   int    `hcl:"sample" doc:"log one in every N queries; 0 means 100 if path is set, and otherwise disables the log"`
	MaxBytes int64  `hcl:"rotate_bytes" doc:"size in bytes at which a new file is started; 0 means no limit"`
	MaxFiles int    `hcl:"rotate_max_files" doc:"number of old files to keep; 0 means all"`
}

// logSample is the default for QueryLog.Sample when only a path is set. At 10,000 queries per
// second, it yields 100 log lines per second.
const logSample = 100

// rate returns n such that one query in n is logged, or 0 if the log is disabled.
func (l *QueryLog) rate() int {
	if l.Path != "" && l.Sample == 0 {
		return logSample
	}
	return l.Sample
}

// On reports whether any output is enabled.
func (c *Config) On() bool { return c.Tap.Socket != "" || c.QueryLog.rate() > 0 }

func (c *Config) Validate() error {
	switch {
	case c.Tap.Socket != "" && !filepath.IsAbs(c.Tap.Socket):
		return fault.InKey("dns_config.dnstap.socket", "dns_config.dnstap.socket: %q is not an absolute path", c.Tap.Socket)
	case len(c.Tap.Socket) > maxSocket:
		return fault.InKey("dns_config.dnstap.socket",
			"dns_config.dnstap.socket: %q is longer than the %d bytes that a Unix socket's path can have", c.Tap.Socket, maxSocket)
	case c.Tap.Sample < 0:
		return fault.InKey("dns_config.dnstap.sample", "dns_config.dnstap.sample: %d is negative; use 0 or more", c.Tap.Sample)
	case c.QueryLog.Path != "" && !filepath.IsAbs(c.QueryLog.Path):
		return fault.InKey("dns_config.query_log.path", "dns_config.query_log.path: %q is not an absolute path", c.QueryLog.Path)
	case c.QueryLog.Sample < 0:
		return fault.InKey("dns_config.query_log.sample", "dns_config.query_log.sample: %d is negative; use 0 or more", c.QueryLog.Sample)
	case c.QueryLog.MaxBytes < 0 || c.QueryLog.MaxFiles < 0:
		return fault.InKey("dns_config.query_log", "dns_config.query_log: rotate_bytes and rotate_max_files must not be negative")
	}
	return nil
}

// maxSocket is the maximum length of a path in struct sockaddr_un.
const maxSocket = 107
