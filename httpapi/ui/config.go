package ui

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	dnsnames "consul.internal/httpapi/dns"
	"consul.internal/httpapi/edge"
	"consul.internal/httpapi/metricsproxy"
	"consul.internal/kv"
	"consul.internal/mesh/proxy"
	"go.uber.org/zap"
)

// DefaultPath is the default path of the pages, as in Consul.
const DefaultPath = "/ui/"

// Config of the web pages.
type Config struct {
	// Path is the path of the pages, with slashes at both ends; "" means DefaultPath.
	Path string
	// Dir is a directory with custom pages that replace these. Optional.
	Dir string
	// Dashboard is the template for links to a service's dashboard. Optional.
	Dashboard string
	// Domain is the agent's DNS domain, for the names on the pages.
	Domain string
}

// At returns the path with its slashes.
func (c *Config) At() string {
	if middle := strings.Trim(c.Path, "/"); middle != "" {
		return "/" + middle + "/"
	}
	return DefaultPath
}

// Validate returns an error if a setting is invalid.
func (c *Config) Validate() error {
	at := c.At()
	if strings.ContainsAny(at, "{}?#%\\ ") || strings.Contains(at, "//") || strings.Contains(at, "/.") || strings.HasPrefix(at, "/v1/") || strings.HasPrefix(at, "/debug/") {
		return errors.New("ui_config.content_path: must be a path such as /ui/, without special characters and not below /v1/ or /debug/")
	}
	if c.Dashboard != "" {
		if err := metricsproxy.CheckDashboard(c.Dashboard); err != nil {
			return fmt.Errorf("ui_config.dashboard_url_templates: %w", err)
		}
	}
	return nil
}

// Events are the user events that the agent has received.
type Events interface {
	List(ctx context.Context, name string, pass func(*kv.Event) bool, min uint64) (uint64, []*kv.Event)
}

// Deps are the components that the pages use.
type Deps struct {
	*edge.Base
	Events Events             // optional
	DNS    dnsnames.Explainer // optional
	Local  Local              // optional
	Proxy  *proxy.Proxy       // optional
	Log    *zap.Logger
	// Blocked reports whether the configuration blocks a path of the HTTP API. Optional.
	Blocked func(path string) bool
}

const (
	// liveWait is how long a live update request waits for a change. Proxies commonly
	// close requests after a minute.
	liveWait = 50 * time.Second
	// liveInterval is the least time between two updates of a page in the browser.
	liveInterval = time.Second
	// livePauseFactor times the duration of a rendering is the time until the next one, so that
	// a page uses at most an eighth of a CPU. maxLivePause bounds it for slow networks.
	livePauseFactor = 8
	maxLivePause    = 10 * time.Second
	// liveNew is the value of ?.live with which a page's script requests an update
	// immediately.
	liveNew = "new"
	// liveRetry is the time between a failed watch and the next rendering.
	liveRetry = time.Second
	// maxLive limits the pages that wait for changes at one agent. Each of them holds
	// several blocking queries.
	maxLive = 256
	// pageTimeout bounds the rendering of a page, which then shows an error.
	pageTimeout = 20 * time.Second

	// parallel is the number of concurrent reads for one page.
	parallel = 8

	// maxBody limits the part of a page that changes, so that the whole page stays below
	// 100 KB.
	maxBody = 80 << 10

	// Limits for rows on a page and characters of a text, so that a page stays below 100 KB.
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
	maxShownText     = 32 << 10 // longer texts are shown by their editors only
	maxPreview       = 2 << 10
)
