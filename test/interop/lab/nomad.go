//go:build interop

package lab

import (
	"fmt"
	"testing"
)

const nomadConfig = `
data_dir             = %q
bind_addr            = "127.0.0.1"
disable_update_check = true
advertise {
  http = "127.0.0.1"
  rpc  = "127.0.0.1"
  serf = "127.0.0.1"
}
server {
  enabled          = true
  bootstrap_expect = 1
}
client {
  enabled           = true
  cpu_total_compute = 2000
  options = {
    "fingerprint.denylist" = "env_aws,env_gce,env_azure,env_digitalocean"
    "driver.allowlist"     = "raw_exec,exec"
  }
  %s
}
plugin "raw_exec" {
  config { enabled = true }
}
consul {
  address = %q
  token   = %q
  %s
}`

// NomadConfig writes the file of a Nomad that is both server and client, and returns its path.
// The arguments client and consul are further lines for the blocks of these names.
func NomadConfig(t *testing.T, data, client, address, token, consul string) string {
	t.Helper()
	return File(t, "nomad.hcl", fmt.Sprintf(nomadConfig, data, client, address, token, consul))
}
