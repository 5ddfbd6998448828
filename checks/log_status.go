package checks

import (
	"go.uber.org/zap"

	"consul.internal/model/catalog"
)

// LogStatus logs Consul's line for a check whose status has changed. service is empty for a node's check. The line has no output,
// because agent:read suffices to read the log.
func LogStatus(log *zap.Logger, check, service string, status catalog.Status) {
	level, fields := zap.WarnLevel, []zap.Field{zap.String("check", check)}
	if status == catalog.Passing {
		level = zap.InfoLevel
	}
	if service != "" {
		fields = append(fields, zap.String("service", service))
	}
	log.Log(level, "Check is now "+string(status), fields...)
}
