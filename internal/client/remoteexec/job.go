package remoteexec

import (
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"
)

const (
	// EventName is the event that announces a job.
	EventName = "_rexec"
	// DefaultPrefix is the default KV prefix for jobs.
	DefaultPrefix = "_rexec"
	// SessionTTL is how long a job survives after "consul exec" is killed.
	SessionTTL = 15 * time.Second
)

// Job describes what to run: a shell command, a program with arguments, or a script.
type Job struct {
	Command string   `json:",omitempty"`
	Args    []string `json:",omitempty"`
	Script  []byte   `json:",omitempty"`
	// Wait is how long "consul exec" waits for output. It is kept for compatibility.
	Wait time.Duration `json:",omitempty"`
}

// notice is the payload of the event that announces a job.
type notice struct {
	Prefix  string
	Session string
}

// sessionID validates a session ID before it is used in a key.
var sessionID = regexp.MustCompile(`^[0-9a-fA-F-]{36}$`)

// Notice returns the payload of the event that announces a job.
func Notice(prefix, session string) ([]byte, error) {
	return json.Marshal(notice{prefix, session})
}

// JobKey returns the key under which a session's job is stored.
func JobKey(prefix, session string) string { return path.Join(prefix, session, "job") }

// NodePrefix returns the prefix below which a node writes its results.
func NodePrefix(prefix, session, node string) string { return path.Join(prefix, session, node) + "/" }

// Keys below a node's prefix.
const (
	ackName  = "ack"
	exitName = "exit"
	outDir   = "out/"
)

// outName returns the key name for the nth output chunk. The names sort in chunk order.
func outName(n int) string { return fmt.Sprintf("%s%05x", outDir, n) }

// News is an update from a node: an acknowledgement, a chunk of output, or an exit code.
type News struct {
	Node string
	// Only one of the following fields is set.
	Ack    bool
	Output []byte
	Exit   string // the exit code
}

// Read converts a KV pair under the job's prefix and session to News. It returns false for the
// job's own key and for unrecognized keys.
func Read(prefix, session string, p *api.KVPair) (News, bool) {
	rest, ok := strings.CutPrefix(p.Key, path.Join(prefix, session)+"/")
	node, name, deeper := strings.Cut(rest, "/")
	switch {
	case !ok || !deeper:
	case name == ackName:
		return News{Node: node, Ack: true}, true
	case name == exitName:
		return News{Node: node, Exit: string(p.Value)}, true
	case strings.HasPrefix(name, outDir):
		return News{Node: node, Output: p.Value}, true
	}
	return News{}, false
}
