package lan

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/model/trust"
)

// savedHome is the content of cluster.json. Release 0.8.0 reads and writes the same ID.
type savedHome struct {
	ID     string
	Since  time.Time    `json:",omitzero"`  // on a server; see Pool.ClusterAge
	Answer *savedAnswer `json:",omitempty"` // on a client agent
}

// savedAnswer describes the last answer of a client agent's servers.
type savedAnswer struct {
	At         time.Time `json:",omitzero"`
	Datacenter string
	Node       string      `json:",omitempty"`
	RetryJoin  []string    // see digests
	Epoch      trust.Epoch `json:",omitempty"`
	HasLeft    bool        `json:",omitempty"`
	Former     []string    `json:",omitempty"` // see home.former
	Moved      time.Time   `json:",omitzero"`
}

// digests identifies the items of a retry_join, which may contain the credentials of a cloud provider. The result is sorted.
func digests(retryJoin []string) (all []string) {
	for _, item := range retryJoin {
		all = append(all, fmt.Sprintf("%.8x", sha256.Sum256([]byte(item))))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// homeFile writes cluster.json.
type homeFile struct {
	isServer bool
	log      *zap.Logger

	mu     sync.Mutex
	path   string // empty without a data directory, and after a leave
	saved  savedHome
	failed bool // the last write has failed
}

// openHomeFile returns the file with its content, which is zero if it cannot be read.
func openHomeFile(cfg Config, log *zap.Logger) (*homeFile, savedHome) {
	f := &homeFile{isServer: cfg.Identity.Server, log: log}
	if cfg.DataDir == "" {
		return f, f.saved
	}
	f.path = filepath.Join(cfg.DataDir, "cluster.json")
	data, err := os.ReadFile(f.path)
	if err == nil {
		err = json.Unmarshal(data, &f.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.saved = savedHome{}
		log.Warn("could not read which cluster this agent belongs to; a client agent takes that of the first server that it meets",
			zap.String("file", f.path), zap.Error(err))
	}
	return f, f.saved
}

// save writes the result of content, unless the file has it or it names no cluster. Writes happen in the order of those calls.
func (f *homeFile) save(content func() savedHome) {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := content()
	if f.path == "" || now.ID == "" || (now.equals(f.saved) && !f.failed) {
		return
	}
	data, _ := json.Marshal(now) // these types cannot fail
	err := durable.WriteFile(f.path, data)
	if err != nil && !f.failed {
		f.log.Warn("could not save which cluster this agent belongs to; it tries again: check the file's disk and permissions",
			zap.String("file", f.path), zap.Error(err))
	}
	f.saved, f.failed = now, err != nil
}

// equals ignores the jitter that each conversion to the wall clock adds.
func (s savedHome) equals(other savedHome) bool {
	near := func(a, b time.Time) bool { return a.Sub(b).Abs() < 10*time.Millisecond }
	if s.ID != other.ID || !near(s.Since, other.Since) || (s.Answer == nil) != (other.Answer == nil) {
		return false
	}
	a, b := s.Answer, other.Answer
	if a == nil {
		return true
	}
	rest := *a
	rest.At = b.At
	return near(a.At, b.At) && reflect.DeepEqual(rest, *b)
}

func (f *homeFile) isUnsaved() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed && f.path != ""
}

// remove deletes the file, and ends its writes.
func (f *homeFile) remove() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	path := f.path
	if f.path = ""; path == "" {
		return nil
	}
	return durable.Remove(path)
}
