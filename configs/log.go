package configs

import (
	"slices"
	"strings"
	"time"
)

func (r *resolver) log() Log {
	f := r.f
	l := Log{
		Level: strings.ToUpper(value(f.LogLevel)), JSON: value(f.LogJSON), File: value(f.LogFile),
		RotateDuration: value(f.LogRotateDuration), RotateBytes: value(f.LogRotateBytes), RotateMaxFiles: value(f.LogRotateMaxFiles),
		Syslog: value(f.EnableSyslog), SyslogFacility: strings.ToUpper(value(f.SyslogFacility)),
	}
	if !slices.Contains(syslogFacilities, l.SyslogFacility) {
		r.errorf("syslog_facility", "syslog_facility: %q is not a facility. Valid facilities are: %s",
			value(f.SyslogFacility), strings.Join(syslogFacilities, " "))
	}
	if l.Level == "" {
		l.Level = "INFO"
	}
	switch l.Level {
	case "TRACE", "DEBUG", "INFO", "WARN", "ERROR":
	case "ERR":
		l.Level = "ERROR"
	default:
		r.errorf("log_level", "Invalid log level: %s. Valid log levels are: [TRACE DEBUG INFO WARN ERR ERROR]", value(f.LogLevel))
	}
	return l
}

// syslogFacilities lists the valid values of syslog_facility.
var syslogFacilities = []string{
	"KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON", "AUTHPRIV", "FTP",
	"LOCAL0", "LOCAL1", "LOCAL2", "LOCAL3", "LOCAL4", "LOCAL5", "LOCAL6", "LOCAL7",
}

// Log configures the agent's log level, format and destinations.
type Log struct {
	Level          string // TRACE, DEBUG, INFO, WARN or ERROR
	JSON           bool
	File           string
	RotateDuration time.Duration
	RotateBytes    int
	RotateMaxFiles int
	Syslog         bool
	SyslogFacility string // upper-case name, such as LOCAL0
}
