package configs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// logFileName is the name of the log file if log_file is a directory.
const logFileName = "consul.log"

// Path returns the file that log_file selects, or "".
func (l Log) Path() string {
	info, err := os.Stat(l.File)
	switch {
	case strings.HasSuffix(l.File, "/"), err == nil && info.IsDir():
		return filepath.Join(l.File, logFileName)
	case l.File != "" && filepath.Ext(l.File) == "":
		return l.File + ".log" // as documented for log_file
	}
	return l.File
}

// Output is a file or socket that a configuration key specifies. The agent does not start if it cannot open an Output.
type Output struct{ Key, Path string }

// Outputs returns the files and sockets that the agent opens for writing at startup, apart from its data.
func (s *Settings) Outputs() []Output {
	all := []Output{{"log_file", s.Log.Path()}, {"pid_file", s.Paths.PIDFile}, {"dns_config.query_log.path", s.DNS.Observe.QueryLog.Path}}
	for _, sink := range s.Audit.Sinks {
		if s.Audit.Enabled {
			all = append(all, Output{"audit.sink." + sink.Name + ".path", sink.Path})
		}
	}
	for _, path := range s.Addresses.HTTPSockets {
		all = append(all, Output{"addresses.http", path})
	}
	return slices.DeleteFunc(all, func(o Output) bool { return o.Path == "" })
}

// Check returns an error if the calling thread could not write o. It creates nothing.
func (o Output) Check() error {
	path, need := o.Path, uint32(unix.W_OK)
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || (err == nil && info.Mode().Type() == fs.ModeSocket) {
		path, need = filepath.Dir(path), unix.W_OK|unix.X_OK // each start creates the socket
	}
	if err := unix.Faccessat(unix.AT_FDCWD, path, need, unix.AT_EACCESS); err != nil {
		return fmt.Errorf("%s: cannot write to %s: %w", o.Key, path, err)
	}
	return nil
}
