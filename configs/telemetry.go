package configs

import "time"

type telemetryFile struct {
	CirconusAPIApp         *string        `hcl:"circonus_api_app" later:"never" doc:"Circonus"`
	CirconusAPIToken       *string        `hcl:"circonus_api_token" later:"never" doc:"Circonus"`
	CirconusAPIURL         *string        `hcl:"circonus_api_url" later:"never" doc:"Circonus"`
	CirconusBrokerID       *string        `hcl:"circonus_broker_id" later:"never" doc:"Circonus"`
	CirconusBrokerTag      *string        `hcl:"circonus_broker_select_tag" later:"never" doc:"Circonus"`
	CirconusDisplayName    *string        `hcl:"circonus_check_display_name" later:"never" doc:"Circonus"`
	CirconusForceActivate  *string        `hcl:"circonus_check_force_metric_activation" later:"never" doc:"Circonus"`
	CirconusCheckID        *string        `hcl:"circonus_check_id" later:"never" doc:"Circonus"`
	CirconusInstanceID     *string        `hcl:"circonus_check_instance_id" later:"never" doc:"Circonus"`
	CirconusSearchTag      *string        `hcl:"circonus_check_search_tag" later:"never" doc:"Circonus"`
	CirconusCheckTags      *string        `hcl:"circonus_check_tags" later:"never" doc:"Circonus"`
	CirconusSubmissionURL  *string        `hcl:"circonus_submission_url" later:"never" doc:"Circonus"`
	CirconusSubmitInterval *string        `hcl:"circonus_submission_interval" later:"never" doc:"Circonus"`
	DisableHostname        *bool          `hcl:"disable_hostname" doc:"leave the host name out of the names of gauges that statsd and statsite get"`
	DisableCompat19        *bool          `hcl:"disable_compat_1.9" always:"any" doc:"no effect: there are no metrics of 1.9"`
	DisablePerTenancyUsage *bool          `hcl:"disable_per_tenancy_usage_metrics" later:"enterprise" doc:"no usage by tenant"`
	DogstatsdAddr          *string        `hcl:"dogstatsd_addr" doc:"host:port of a DogStatsD server that receives the metrics over UDP every ten seconds"`
	DogstatsdTags          []string       `hcl:"dogstatsd_tags" doc:"tags of all that DogStatsD gets"`
	EnableHostMetrics      *bool          `hcl:"enable_host_metrics" doc:"report CPU, memory and disk of the machine"`
	FilterDefault          *bool          `hcl:"filter_default" reload:"yes" doc:"whether metrics that no filter names are kept"`
	PrefixFilter           []string       `hcl:"prefix_filter" reload:"yes" doc:"prefixes of metrics to keep (+) or drop (-)"`
	MetricsPrefix          *string        `hcl:"metrics_prefix,statsite_prefix" doc:"first part of every metric's name"`
	PrometheusRetention    *time.Duration `hcl:"prometheus_retention_time" doc:"how long Prometheus sees a gauge after its last update; 0 turns Prometheus off"`
	RetryFailedConfig      *bool          `hcl:"retry_failed_connection" doc:"start even if a collector cannot be reached, and keep trying"`
	StatsdAddr             *string        `hcl:"statsd_address,statsd_addr" doc:"host:port of a statsd that receives the metrics over UDP every ten seconds"`
	StatsiteAddr           *string        `hcl:"statsite_address,statsite_addr" doc:"host:port of a statsite that receives the metrics over TCP every ten seconds"`
}

// Telemetry configures how metrics are named, filtered and exported.
type Telemetry struct {
	Prefix              string
	DisableHostname     bool
	FilterDefault       bool
	PrefixFilter        []string
	PrometheusRetention time.Duration // 0 disables the Prometheus format
	Statsd              string        // collector address as host[:port]; empty disables the collector
	Statsite            string
	Dogstatsd           string
	DogstatsdTags       []string
	RetryFailed         bool // start even if a collector cannot be reached
	HostMetrics         bool // publish host CPU, memory and disk metrics
}
