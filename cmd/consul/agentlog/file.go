package agentlog

import (
	"consul.internal/configs"
	"consul.internal/internal/rotate"
)

// openLogFile opens the configured log file. It returns nil if none is configured.
func openLogFile(c configs.Log) (*rotate.File, error) {
	if c.File == "" {
		return nil, nil
	}
	return rotate.Open(rotate.Config{Path: c.Path(), MaxAge: c.RotateDuration, MaxBytes: int64(c.RotateBytes), Keep: c.RotateMaxFiles})
}
