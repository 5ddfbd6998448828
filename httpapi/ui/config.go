package ui

import (
	"context"
	"strings"
	"time"

	"go.uber.org/zap"

	dnsnames "consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/metricsproxy"
	"consul.internal/httpapi/situation"
	"consul.internal/internal/fault"
	"consul.internal/mesh/proxy"
	"consul.internal/model/kv"
)

// DefaultPath is the default URL prefix of the web UI, as in Consul.
const DefaultPath = "/ui/"

type Config struct {
	// Path is the UI's URL prefix, with leading and trailing slashes; "" means DefaultPath.
	Path string
	// Dir is an optional directory of static files to serve instead of the built-in UI.
	Dir string
	// Dashboard is the template for links to a service's dashboard. Optional.
	Dashboard string
	// Domain is the agent's DNS domain, used to display DNS names.
	Domain string
}

// At returns the UI's URL prefix, with leading and trailing slashes.
func (c *Config) At() string {
	if middle := strings.Trim(c.Path, "/"); middle != "" {
		return "/" + middle + "/"
	}
	return DefaultPath
}

func (c *Config) Validate() error {
	at := c.At()
	malformed := strings.ContainsAny(at, "{}?#%\\ ") || strings.Contains(at, "//") || strings.Contains(at, "/.")
	reserved := strings.HasPrefix(at, "/v1/") || strings.HasPrefix(at, "/debug/")
	if malformed || reserved {
		return fault.InKey("ui_config.content_path",
			"ui_config.content_path: must be a path such as /ui/, without special characters and not below /v1/ or /debug/")
	}
	if c.Dashboard != "" {
		if err := metricsproxy.CheckDashboard(c.Dashboard); err != nil {
			return fault.InKey("ui_config.dashboard_url_templates", "ui_config.dashboard_url_templates: %w", err)
		}
	}
	return nil
}

// Events provides access to the user events that the agent has received.
type Events interface {
	List(ctx context.Context, name string, pass func(*kv.Event) bool, min uint64) (uint64, []*kv.Event)
}

type Deps struct {
	*edge.Base
	Situation *situation.Reader
	Events    Events
	Local     Local
	Shares    Surveyor
	DNS       dnsnames.Explainer // nil if ports.dns turns DNS off
	Counts    dnsnames.Counters  // nil if DNS is off
	Upstreams dnsnames.Prober    // nil if DNS is off
	Proxy     proxy.Reporter     // nil unless connect.builtin_proxy or connect.proxy_socket is set
	Log       *zap.Logger
	// Blocked reports whether the configuration blocks a path of the HTTP API.
	Blocked func(path string) bool
}

const (
	// liveWait is how long a live update request waits for a change. Proxies commonly
	// close requests after a minute.
	liveWait = 50 * time.Second
	// liveInterval is the minimum interval between live updates of a page.
	liveInterval = time.Second
	// livePauseFactor is the ratio of the interval between renders to the render time, so that a
	// page uses at most an eighth of a CPU. maxLivePause caps the interval on slow networks.
	livePauseFactor = 8
	maxLivePause    = 10 * time.Second
	// liveNew is the ?.live value that a page's script sends to request an immediate update.
	liveNew = "new"
	// liveRetry is the delay before a page is rendered again after a watch fails.
	liveRetry = time.Second
	// maxLive limits the number of pending live update requests per agent. Each one holds
	// several blocking queries.
	maxLive = 256
	// pageTimeout is how long a page may take to load before it shows an error.
	pageTimeout = 20 * time.Second
	// longWork is the further time for a server that reports long work, such as the preview of a drain of a whole large datacenter.
	longWork = time.Minute

	// maxBody is the maximum size of a page's dynamic content, chosen to keep the whole page
	// under 100 KB.
	maxBody = 80 << 10

	// Limits on row counts and text lengths, chosen to keep a page under 100 KB.
	servicesPerPage  = 60
	instancesPerPage = 20
	nodesPerPage     = 60
	keysPerPage      = 100
	itemsPerPage     = 100
	checksShown      = 12
	tagsShown        = 8
	metaShown        = 24
	shortText        = 120
	outputShort      = 240
	outputLong       = 2000
	maxShownText     = 32 << 10 // longer text is shown in full only in the editor
	maxPreview       = 2 << 10
)
