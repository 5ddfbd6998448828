package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/snapfile"
	"consul.internal/model/backup"
)

const (
	timeLayout = "20060102T150405Z"
	// clusterDigits is how many characters of the cluster ID appear in a file name.
	clusterDigits = 8
)

// nameFormat matches DATACENTER.NODE.CLUSTER.TIME.snap. Only the node may contain dots.
var nameFormat = regexp.MustCompile(`^([^.]+)\.(.+)\.([^.]+)\.(\d{8}T\d{6}Z)\.snap$`)

func shortID(id string) string { return id[:min(len(id), clusterDigits)] }

func (a *Archiver) cluster() string { return shortID(a.deps.Store.ClusterID()) }

// namePrefix returns the part of a file name that precedes the time.
func (a *Archiver) namePrefix(cluster string) string {
	return a.deps.Datacenter + "." + url.QueryEscape(a.deps.Node) + "." + cluster + "."
}

// parseName extracts an archive's metadata from its file name. It returns false if name does not match nameFormat.
func parseName(name string) (backup.Archive, bool) {
	m := nameFormat.FindStringSubmatch(name)
	if m == nil {
		return backup.Archive{}, false
	}
	node, nodeErr := url.QueryUnescape(m[2])
	at, timeErr := time.Parse(timeLayout, m[4])
	return backup.Archive{Datacenter: m[1], Node: node, Cluster: m[3], Time: at}, nodeErr == nil && timeErr == nil
}

// List returns all archives in the directory, also those of other servers and clusters.
func (a *Archiver) List(ctx context.Context) (*backup.List, error) {
	found, err := a.scan(ctx, func(backup.Archive) bool { return true })
	if err != nil {
		return nil, err
	}
	return &backup.List{
		Node: a.deps.Node, Cluster: a.cluster(), Path: a.cfg.Path, Enabled: a.cfg.Interval > 0,
		Problem: a.Status().Problem, Archives: found,
	}, nil
}

// Before returns the newest intact archive of this node and cluster that is older than a raft index. It returns nil if there is
// none, or if the directory cannot be read.
func (a *Archiver) Before(ctx context.Context, index uint64) *backup.Archive {
	found, _ := a.scanOwn(ctx) // the next backup reports the error
	if i := slices.IndexFunc(found, func(f backup.Archive) bool { return f.Index < index }); i >= 0 {
		return &found[i]
	}
	return nil
}

// scanOwn returns the intact archives of this node and cluster, newest first. It omits archives dated in the future by a wrong
// clock, because they would count as the newest for too long.
func (a *Archiver) scanOwn(ctx context.Context) ([]backup.Archive, error) {
	cluster, now := a.cluster(), time.Now()
	found, err := a.scan(ctx, func(f backup.Archive) bool {
		return f.Datacenter == a.deps.Datacenter && f.Node == a.deps.Node && f.Cluster == cluster && !f.Time.After(now)
	})
	found = slices.DeleteFunc(found, func(f backup.Archive) bool { return f.Damage != "" })
	if len(found) > 0 {
		a.noteArchive(found[0].Time)
	}
	return found, err
}

// verdict is the cached result of verifying an archive. It is valid while the file's size and modification time are unchanged.
type verdict struct {
	size     int64
	modified time.Time
	index    uint64
	err      error
}

// scan returns the wanted archives, newest first. It verifies those that are new or have changed.
func (a *Archiver) scan(ctx context.Context, wanted func(backup.Archive) bool) ([]backup.Archive, error) {
	select {
	case a.scanning <- struct{}{}:
		defer func() { <-a.scanning }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	entries, err := os.ReadDir(a.cfg.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, a.explain(err)
	}
	found, verdicts := []backup.Archive{}, map[string]verdict{}
	for _, e := range entries {
		f, ok := parseName(e.Name())
		if !ok {
			continue
		}
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() { // an error means that another server has just deleted the file
			continue
		}
		f.File, f.Size = filepath.Join(a.cfg.Path, e.Name()), info.Size()
		v, known := a.verdicts[e.Name()]
		if wanted(f) {
			if v.err != nil || v.size != f.Size || !v.modified.Equal(info.ModTime()) { // an earlier error may have been transient
				v = a.judge(ctx, f, info.ModTime(), v)
			}
			if f.Index, known = v.index, true; v.err != nil {
				f.Damage = v.err.Error()
			}
			found = append(found, f)
		}
		if known {
			verdicts[e.Name()] = v
		}
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	a.verdicts = verdicts
	slices.SortStableFunc(found, func(x, y backup.Archive) int { return y.Time.Compare(x.Time) })
	return found, nil
}

// judge verifies an archive. former is the archive's previous result, which keeps a repeated failure from being logged again.
func (a *Archiver) judge(ctx context.Context, f backup.Archive, modified time.Time, former verdict) verdict {
	index, err := verify(ctx, f.File, f.Cluster)
	if err != nil && former.err == nil && ctx.Err() == nil {
		a.deps.Log.Warn("an archive cannot be restored and does not count as a backup; check the disk, and delete the file",
			zap.String("file", f.File), zap.Error(err))
	}
	return verdict{size: f.Size, modified: modified, index: index, err: err}
}

// verify reads every record of an archive of the given cluster, and returns the archive's index.
func verify(ctx context.Context, path, cluster string) (uint64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	s, err := snapfile.Summarize(cancellable{ctx, f})
	if err != nil {
		return 0, err
	}
	if shortID(s.ClusterID) != cluster {
		return 0, fmt.Errorf("it holds the state of cluster %q, not of %q", shortID(s.ClusterID), cluster)
	}
	return s.Index, nil
}

// cancellable is a reader that fails once ctx is done, so that large archives do not delay a shutdown.
type cancellable struct {
	ctx context.Context
	r   io.Reader
}

func (c cancellable) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}
