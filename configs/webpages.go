package configs

import (
	"net/http"

	"consul.internal/httpapi/metricsproxy"
)

type uiFile struct {
	Enabled                 *bool             `hcl:"enabled" doc:"serve the web UI"`
	Dir                     *string           `hcl:"dir" doc:"directory containing a custom web interface"`
	ContentPath             *string           `hcl:"content_path" doc:"URL path of the web UI"`
	MetricsProvider         *string           `hcl:"metrics_provider" doc:"metrics provider for a custom web interface; with a provider other than prometheus, metrics_proxy.path_allowlist has no default"`
	MetricsProviderFiles    []string          `hcl:"metrics_provider_files" later:"never" ignored:"the built-in web interface draws no charts and runs no third-party scripts"`
	MetricsProviderOptsJSON *string           `hcl:"metrics_provider_options_json" later:"never" ignored:"the built-in web interface draws no charts and runs no third-party scripts"`
	MetricsProxy            uiMetricsFile     `hcl:"metrics_proxy" doc:"proxy that forwards queries to a metrics backend"`
	DashboardURLTemplates   map[string]string `hcl:"dashboard_url_templates" doc:"dashboard URL templates; the one named service is linked from each service's page, with {{Service.Name}} and {{Datacenter}} substituted"`
	HCPEnabled              *bool             `hcl:"hcp_enabled" later:"never" doc:"HashiCorp Cloud Platform (HCP) features"`
}

type uiMetricsFile struct {
	BaseURL       *string  `hcl:"base_url" doc:"base URL of the metrics backend; the proxy is disabled unless this is set"`
	PathAllowlist []string `hcl:"path_allowlist" doc:"exact paths under base_url that clients may request; default is the Prometheus paths /api/v1/query_range and /api/v1/query"`
	AddHeaders    []struct {
		Name  *string `hcl:"name" doc:"name of the header"`
		Value *string `hcl:"value" doc:"value of the header; clients never see it"`
	} `hcl:"add_headers" doc:"headers added to each forwarded request"`
}

// dashboard returns the URL template for service dashboards. It also validates the other,
// unused templates, since the user expects them to work.
func (r *resolver) dashboard() string {
	const key = "ui_config.dashboard_url_templates"
	all := r.f.UI.DashboardURLTemplates
	for _, name := range sorted(all) {
		if err := metricsproxy.CheckDashboard(all[name]); err != nil {
			r.errorf(key, "%s.%s: %s", key, name, err)
		}
		if name != "service" {
			r.warnf(key, "%s.%s has no effect: only the template named service is used", key, name)
		}
	}
	return all["service"]
}

// metricsProxy resolves the ui_config.metrics_proxy block.
func (r *resolver) metricsProxy() metricsproxy.Config {
	const key = "ui_config.metrics_proxy"
	f := r.f.UI.MetricsProxy
	out := metricsproxy.Config{Base: value(f.BaseURL), Paths: f.PathAllowlist}
	if _, named := r.where[key+".path_allowlist"]; !named && out.Base != "" {
		if provider := value(r.f.UI.MetricsProvider); provider == "" || provider == "prometheus" {
			out.Paths = metricsproxy.DefaultPaths()
		}
	}
	if out.Base != "" {
		if err := metricsproxy.CheckBase(out.Base); err != nil {
			r.errorf(key+".base_url", "%s.base_url: %s", key, err)
		}
		if len(out.Paths) == 0 {
			r.warnf(key+".base_url", "%s.path_allowlist is empty, so no request is forwarded to base_url: list the permitted paths", key)
		}
	}
	for _, p := range out.Paths {
		if err := metricsproxy.CheckPath(p); err != nil {
			r.errorf(key+".path_allowlist", "%s.path_allowlist: %s", key, err)
		}
	}
	for _, one := range f.AddHeaders {
		if err := metricsproxy.CheckHeader(value(one.Name), value(one.Value)); err != nil {
			r.errorf(key+".add_headers", "%s.add_headers: %s", key, err)
			continue
		}
		if out.Header == nil {
			out.Header = http.Header{}
		}
		out.Header.Add(value(one.Name), value(one.Value))
	}
	return out
}
