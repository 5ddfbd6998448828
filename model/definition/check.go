package definition

import (
	"time"

	"consul.internal/internal/hclconf"
	"consul.internal/model/catalog"
)

// Check describes a health check. It must set the fields of exactly one kind of check.
//
// Both configuration files and HTTP registrations are decoded using the `hcl` tags. A zero duration
// or limit selects the default.
type Check struct {
	Pos hclconf.Range `hcl:",range" json:"-"` // position in the source file; cleared during validation

	ID        string         `hcl:"id,check_id" doc:"ID, unique on this agent; default is the name"`
	Name      string         `hcl:"name" doc:"name"`
	Notes     string         `hcl:"notes" doc:"description"`
	ServiceID string         `hcl:"service_id" doc:"ID of the service that a top-level check belongs to"`
	Status    catalog.Status `hcl:"status" doc:"initial status; default is critical"`
	Token     string         `hcl:"token" doc:"ACL token to register with"`

	TTL time.Duration `hcl:"ttl" doc:"the check becomes critical if it is not updated within this time"`

	HTTP             string              `hcl:"http" doc:"URL of an HTTP check"`
	Method           string              `hcl:"method" doc:"request method for an HTTP check"`
	Header           map[string][]string `hcl:"header" doc:"request headers for an HTTP check"`
	Body             string              `hcl:"body" doc:"request body for an HTTP check"`
	DisableRedirects bool                `hcl:"disable_redirects" doc:"do not follow redirects in an HTTP check"`

	TCP       string `hcl:"tcp" doc:"host:port of a TCP check"`
	TCPUseTLS bool   `hcl:"tcp_use_tls" doc:"use TLS for a TCP check"`
	UDP       string `hcl:"udp" doc:"host:port of a UDP check"`

	GRPC       string `hcl:"grpc" doc:"host:port/service of a gRPC check"`
	GRPCUseTLS bool   `hcl:"grpc_use_tls" doc:"use TLS for a gRPC check"`

	H2PING       string `hcl:"h2ping" doc:"host:port of an HTTP/2 ping check"`
	H2PINGUseTLS *bool  `hcl:"h2ping_use_tls" doc:"use TLS for an HTTP/2 ping check; default is true"`

	Args              []string `hcl:"args,script_args" doc:"command and arguments for a script check; exit code 0 is passing, 1 is warning, anything else is critical"`
	DockerContainerID string   `hcl:"docker_container_id" doc:"Docker container in which to run args"`
	Shell             string   `hcl:"shell" doc:"shell to use in the Docker container"`

	OSService string `hcl:"os_service" doc:"systemd unit to monitor"`

	AliasNode    string `hcl:"alias_node" doc:"node whose health an alias check mirrors"`
	AliasService string `hcl:"alias_service" doc:"ID of the service whose health an alias check mirrors"`

	TLSServerName string `hcl:"tls_server_name" doc:"name expected in the server's certificate"`
	TLSSkipVerify bool   `hcl:"tls_skip_verify" doc:"do not verify the server's certificate"`

	Interval time.Duration `hcl:"interval" doc:"time between runs"`
	Timeout  time.Duration `hcl:"timeout" doc:"how long a run may take"`

	SuccessBeforePassing           int           `hcl:"success_before_passing" doc:"consecutive successes before the status becomes passing"`
	FailuresBeforeWarning          int           `hcl:"failures_before_warning" doc:"consecutive failures before the status becomes warning"`
	FailuresBeforeCritical         int           `hcl:"failures_before_critical" doc:"consecutive failures before the status becomes critical"`
	DeregisterCriticalServiceAfter time.Duration `hcl:"deregister_critical_service_after" doc:"deregister the service once the check has been critical for this long"`

	OutputMaxSize int `hcl:"output_max_size" doc:"bytes of output to keep"`
	ExposedPort   int `hcl:"exposed_port" doc:"port on which a proxy exposes the check"`

	// Untrusted marks a check that was defined by a container's labels. Such a check follows no redirects and presents no client
	// certificate.
	Untrusted bool `json:",omitempty"`

	_ struct{}  `hcl:"script" removed:"use args, such as [\"/bin/sh\", \"-c\", \"...\"]"`
	_ [0]string `hcl:"namespace" absent:"Namespaces are a Consul Enterprise feature" later:"enterprise" doc:"namespace"`
	_ [0]string `hcl:"partition" absent:"Partitions are a Consul Enterprise feature" later:"enterprise" doc:"admin partition"`
	_ [0]string `hcl:"peer_name" later:"enterprise" doc:"peer"`
}

// H2TLS reports whether an HTTP/2 ping check uses TLS, which is the default.
func (d *Check) H2TLS() bool { return d.H2PINGUseTLS == nil || *d.H2PINGUseTLS }
