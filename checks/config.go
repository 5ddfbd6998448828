package checks

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/connlimit"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
)

const (
	// DefaultOutputMaxSize is the default limit on a check's output (check_output_max_size), in
	// bytes.
	DefaultOutputMaxSize = 4096
	// DefaultTimeout is the default timeout of network probes, as documented for HTTP and
	// TCP checks.
	DefaultTimeout = 10 * time.Second
	// DefaultScriptTimeout is the documented default timeout for script checks.
	DefaultScriptTimeout = 30 * time.Second
	// MinInterval is the minimum interval between probes. It keeps a typo from causing high load.
	MinInterval = time.Second
	// Each network probe needs a socket, so concurrent probes are limited to an eighth of the open file limit, clamped to these
	// bounds.
	probeParts, leastProbes, mostProbes = 8, 512, 8192
	// Concurrent scripts are limited to a sixteenth of the open file limit, clamped to these bounds. Each script needs up to four
	// descriptors, a thread and its processes. The upper bound stays below the systemd unit's TasksMax.
	scriptParts, leastScripts, mostScripts = 16, 128, 512
	filesPerScript                         = 4
	// reservedFiles is what checks leave to the agent's listeners, connections and files, even below the lower bounds.
	reservedFiles = 128
)

// Config configures a Runner. The zero value is usable.
type Config struct {
	OutputMaxSize int // bytes of output per check; 0 means DefaultOutputMaxSize
	MaxProbes     int // concurrent network probes; 0 derives it from the open file limit
	MaxScripts    int // concurrent script and Docker checks; 0 derives it from the open file limit
	Docker        Docker
	Systemd       Systemd
}

func (c *Config) Validate() error {
	if c.OutputMaxSize < 0 || c.MaxProbes < 0 || c.MaxScripts < 0 {
		return errors.New("bug: checks: Config.OutputMaxSize, MaxProbes and MaxScripts must not be negative")
	}
	return nil
}

func (c Config) withDefaults() Config {
	if c.OutputMaxSize == 0 {
		c.OutputMaxSize = DefaultOutputMaxSize
	}
	probes, scripts := concurrentRuns(connlimit.OpenFiles())
	c.MaxProbes, c.MaxScripts = cmp.Or(c.MaxProbes, probes), cmp.Or(c.MaxScripts, scripts)
	return c
}

// concurrentRuns returns how many checks may run at once under a limit on open files. Probes and scripts each get at most half of
// the files that are not reserved.
func concurrentRuns(files int) (probes, scripts int) {
	half := (files - min(reservedFiles, files/2)) / 2
	probes = min(max(files/probeParts, leastProbes), mostProbes, half)
	scripts = min(max(files/scriptParts, leastScripts), mostScripts, half/filesPerScript)
	return max(probes, 1), max(scripts, 1)
}

// Sink receives the results of checks. id is the one passed to Runner.Add. Its methods
// must not call the Runner.
type Sink interface {
	// CheckStatus returns the status to which the thresholds apply the next result. It may be Held.
	CheckStatus(id string) catalog.Status
	UpdateCheck(id string, status catalog.Status, output string)
}

// AliasState is a snapshot of the checks that an alias check depends on.
type AliasState struct {
	Checks []*catalog.Check // excludes the alias check itself
	Found  bool             // the service (or node) exists
	Index  uint64           // pass as the last argument of the next AliasFunc call
}

// AliasFunc returns the checks that an alias check depends on. If last is a non-zero index, it
// blocks until the checks may have changed after that index or ctx is done.
type AliasFunc func(ctx context.Context, id string, d *definition.Check, last uint64) (AliasState, error)

// TLSFunc returns the TLS settings for checks: the client certificate, trusted CAs and server name.
// It is called for each connection, so that renewed certificates take effect. The caller may modify
// the result.
type TLSFunc func() *tls.Config

type Deps struct {
	Sink    Sink
	Aliased AliasFunc
	TLS     TLSFunc  // nil without enable_agent_tls_for_checks; checks then use the system CAs and no client certificate
	Dial    DialFunc // opens the connections of network checks; nil means the machine's network
	Logger  *zap.Logger
	Rand    func(int64) int64 // returns a number in [0, n); nil means math/rand/v2
}

func (d Deps) withDefaults() Deps {
	if d.Rand == nil {
		d.Rand = rand.Int64N
	}
	if d.Dial == nil {
		d.Dial = new(net.Dialer).DialContext
	}
	if d.TLS == nil {
		d.TLS = func() *tls.Config { return new(tls.Config) }
	}
	return d
}
