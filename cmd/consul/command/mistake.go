package command

import "os"

const (
	// mistakeVariable is the environment variable that enables the exit code exConfig. Only the systemd units set it, because
	// scripts expect exit code 1 for every failure.
	mistakeVariable = "CONSUL_EX_CONFIG"
	// exConfig is EX_CONFIG from sysexits.h. The systemd units list it in RestartPreventExitStatus.
	exConfig = 78
)

// MistakeCode returns the exit code for an invalid configuration or flag: 78 under the systemd units, and 1 otherwise.
func MistakeCode() int {
	if os.Getenv(mistakeVariable) == "1" {
		return exConfig
	}
	return 1
}
