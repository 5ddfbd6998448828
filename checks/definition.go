package checks

import (
	"time"

	"consul.internal/catalog"
	"consul.internal/internal/hclconf"
)

// Definition describes a health check. It must set the fields of exactly one kind of check.
//
// Both configuration files and HTTP registrations are decoded using the `hcl` tags. A zero duration
// or limit selects the default.
type Definition struct {
	Pos hclconf.Range `hcl:",range" json:"-"` // position in the source file; cleared during validation

	ID        string         `hcl:"id,check_id" doc:"ID on this machine; default is the name"`
	Name      string         `hcl:"name" doc:"name"`
	Notes     string         `hcl:"notes" doc:"description"`
	ServiceID string         `hcl:"service_id" doc:"service that a check at the top level belongs to"`
	Status    catalog.Status `hcl:"status" doc:"state before the first run; default is critical"`
	Token     string         `hcl:"token" doc:"ACL token to register with"`

	TTL time.Duration `hcl:"ttl" doc:"time after which a check without a report is critical"`

	HTTP             string              `hcl:"http" doc:"URL of an HTTP check"`
	Method           string              `hcl:"method" doc:"method of an HTTP check"`
	Header           map[string][]string `hcl:"header" doc:"headers of an HTTP check"`
	Body             string              `hcl:"body" doc:"body of an HTTP check"`
	DisableRedirects bool                `hcl:"disable_redirects" doc:"an HTTP check does not follow redirects"`

	TCP       string `hcl:"tcp" doc:"host:port of a TCP check"`
	TCPUseTLS bool   `hcl:"tcp_use_tls" doc:"a TCP check uses TLS"`
	UDP       string `hcl:"udp" doc:"host:port of a UDP check"`

	GRPC       string `hcl:"grpc" doc:"host:port/service of a gRPC check"`
	GRPCUseTLS bool   `hcl:"grpc_use_tls" doc:"a gRPC check uses TLS"`

	H2PING       string `hcl:"h2ping" doc:"host:port of an HTTP/2 ping check"`
	H2PINGUseTLS *bool  `hcl:"h2ping_use_tls" doc:"an HTTP/2 ping check uses TLS; default is true"`

	Args              []string `hcl:"args,script_args" doc:"command of a script check; exit code 0 is passing, 1 warning, others critical"`
	DockerContainerID string   `hcl:"docker_container_id" doc:"container in which args run"`
	Shell             string   `hcl:"shell" doc:"shell in that container"`

	OSService string `hcl:"os_service" doc:"systemd unit whose state the check takes"`

	AliasNode    string `hcl:"alias_node" doc:"node whose state an alias check copies"`
	AliasService string `hcl:"alias_service" doc:"service whose state an alias check copies"`

	TLSServerName string `hcl:"tls_server_name" doc:"expected name in the certificate"`
	TLSSkipVerify bool   `hcl:"tls_skip_verify" doc:"take any certificate"`

	Interval time.Duration `hcl:"interval" doc:"time between runs"`
	Timeout  time.Duration `hcl:"timeout" doc:"how long a run may take"`

	SuccessBeforePassing           int           `hcl:"success_before_passing" doc:"successful runs in a row until the check is passing"`
	FailuresBeforeWarning          int           `hcl:"failures_before_warning" doc:"failed runs in a row until the check is warning"`
	FailuresBeforeCritical         int           `hcl:"failures_before_critical" doc:"failed runs in a row until the check is critical"`
	DeregisterCriticalServiceAfter time.Duration `hcl:"deregister_critical_service_after" doc:"deregister the service if the check is critical for this time"`

	OutputMaxSize int `hcl:"output_max_size" doc:"bytes of output to keep"`
	ExposedPort   int `hcl:"exposed_port" doc:"port at which a proxy exposes the check"`

	_ struct{}  `hcl:"script" removed:"use args, such as [\"/bin/sh\", \"-c\", \"...\"]"`
	_ [0]string `hcl:"namespace" absent:"Namespaces are a Consul Enterprise feature" later:"enterprise" doc:"namespace"`
	_ [0]string `hcl:"partition" absent:"Partitions are a Consul Enterprise feature" later:"enterprise" doc:"admin partition"`
	_ [0]string `hcl:"peer_name" later:"enterprise" doc:"peer"`
}

// H2TLS reports whether an HTTP/2 ping check uses TLS, which is the default.
func (d *Definition) H2TLS() bool { return d.H2PINGUseTLS == nil || *d.H2PINGUseTLS }
