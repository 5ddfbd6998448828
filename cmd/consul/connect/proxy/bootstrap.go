package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/consul/api"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/hclconf"
)

// bootstrap is the file that "consul connect envoy -bootstrap" prints and "consul connect proxy -bootstrap-file" reads.
// It never holds a token.
type bootstrap struct {
	ProxyID string
	Agent   string `json:",omitempty"` // the address of the HTTP API, as the sidecar's task sees it
}

const noEnvoy = `There is no Envoy: it is not part of this version. "consul connect proxy" runs the built-in proxy.
For the sidecars of Nomad, set connect.nomad_sidecars = true on the agent; see docs/guides/nomad.md.`

func envoyCommand(a *command.App) *command.Command {
	c := a.New("consul connect envoy [options]", "Prepares the built-in proxy for a sidecar of Nomad",
		`There is no Envoy. Nomad runs this command with -bootstrap before it starts a sidecar. If the
agent has connect.nomad_sidecars = true, the command prints the file from which
"consul connect proxy -bootstrap-file=FILE" starts. The file holds no token.
See docs/guides/nomad.md.`).WithClient(false)
	var b bootstrap
	prints := c.Flags.Bool("bootstrap", false, "Print the file. This flag is required.")
	c.Flags.StringVar(&b.ProxyID, "proxy-id", "", "ID of a sidecar that Nomad has registered.")
	c.Flags.StringVar(&b.Agent, "grpc-addr", "", "Address at which the sidecar reaches the agent's HTTP API.")
	gateway := c.Flags.String("gateway", "", "Refused: there are no gateways.")
	for _, name := range []string{"admin-bind", "address", "grpc-ca-file"} {
		c.Flags.String(name, "", "Accepted because Nomad passes it; it has no effect.")
	}
	c.Flags.Usage = func() { c.Fail(noEnvoy) } // called for an unknown flag, which is probably meant for Envoy
	c.Verbatim = command.AllVerbatim
	c.Do = func(args []string) error {
		if !*prints || b.ProxyID == "" || *gateway != "" || len(args) > 0 {
			return command.Failure(noEnvoy)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		// Read RunByNomad from the sidecar's registration. The underlying setting, connect.nomad_sidecars, is not readable with the
		// service's token.
		var got struct{ RunByNomad bool }
		if _, err := client.Raw().Query("/v1/agent/service/"+b.ProxyID, &got, nil); err != nil {
			return command.Failure("Error reading the sidecar %s from the agent: %s\n%s", b.ProxyID, err, noEnvoy)
		}
		if !got.RunByNomad {
			return command.Failure(noEnvoy)
		}
		return c.JSON(b, "  ")
	}
	return c
}

// readBootstrap reads the proxy ID and the agent's address from -bootstrap-file, if the flag is set. The address overrides
// CONSUL_HTTP_ADDR, which the task may have inherited from a Nomad agent in another network namespace.
func (o *options) readBootstrap(cfg *api.Config) error {
	if o.bootstrapFile == "" {
		return nil
	}
	data, err := hclconf.ReadFile(o.bootstrapFile)
	if err != nil {
		return err
	}
	var b bootstrap
	if err = json.Unmarshal(data, &b); err == nil && b.ProxyID == "" {
		err = errors.New("it has no ProxyID")
	}
	if err != nil {
		return fmt.Errorf("%s is not from this program's \"consul connect envoy -bootstrap\": %w; "+
			"check which consul is first in Nomad's PATH", o.bootstrapFile, err)
	}
	o.proxyID = b.ProxyID
	// Nomad gives the socket path relative to a container's root. Resolve it through NOMAD_ALLOC_DIR, because other task drivers
	// put the directory elsewhere.
	if rest, ok := strings.CutPrefix(b.Agent, "unix://alloc/"); ok {
		dir := os.Getenv("NOMAD_ALLOC_DIR")
		if dir == "" {
			return fmt.Errorf("%s names a socket of Nomad, but NOMAD_ALLOC_DIR is not set: run the proxy as the sidecar_task", o.bootstrapFile)
		}
		b.Agent = "unix://" + filepath.Join(dir, rest)
	}
	if b.Agent != "" {
		cfg.Address = b.Agent
	}
	return nil
}
