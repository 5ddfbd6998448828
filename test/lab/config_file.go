package lab

import (
	"path/filepath"
	"testing"

	"consul.internal/test/harness"
)

// ConfigFile is the path of a configuration file that a test changes.
type ConfigFile string

// NewConfigFile writes text into a new file.
func NewConfigFile(t *testing.T, text string) ConfigFile {
	t.Helper()
	return ConfigFile(harness.Write(t, filepath.Join(t.TempDir(), "agent.hcl"), text))
}

// Flag returns the flag that makes an agent read the file.
func (f ConfigFile) Flag() string { return "-config-file=" + string(f) }

// Reconfigure replaces the text of the agent's file, and reloads the agent.
func (a *API) Reconfigure(t *testing.T, f ConfigFile, text string) {
	t.Helper()
	harness.Write(t, string(f), text)
	harness.Must(t, a.Client.Agent().Reload())
}
