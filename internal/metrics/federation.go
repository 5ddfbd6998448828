package metrics

// Names of the federation metrics, which only servers report.
const (
	FederationDatacenters = "federation.datacenters"
	FederationLinks       = "federation.links"
	FederationNamesAge    = "federation.names_age_seconds"
	FederationPath        = "federation.path"
	FederationPrimary     = "federation.primary"
	FederationProblems    = "federation.problems"
	FederationRTT         = "federation.rtt_seconds"
	FederationUp          = "federation.up"
)
