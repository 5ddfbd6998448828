package command

import "os"

const (
	// mistakeVariable is set by the systemd units. Scripts expect the exit code 1 for every failure, so only the units get another.
	mistakeVariable = "CONSUL_EX_CONFIG"
	// exConfig is EX_CONFIG of sysexits.h. The units name it in RestartPreventExitStatus.
	exConfig = 78
)

// MistakeCode returns the exit code of a service for a mistake in its configuration or its flags.
func MistakeCode() int {
	if os.Getenv(mistakeVariable) == "1" {
		return exConfig
	}
	return 1
}
