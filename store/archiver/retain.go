package archiver

import (
	"context"
	"time"

	"consul.internal/internal/durable"
	"consul.internal/model/backup"
)

// keptDays is for how many past days one archive per day is kept.
const keptDays = 7

// prune deletes this server's archives that are no longer needed.
func (a *Archiver) prune(ctx context.Context) error {
	own, err := a.scanOwn(ctx)
	if err != nil {
		return err
	}
	return a.explain(durable.Remove(expired(own, a.cfg.Retain)...))
}

// expired returns the files to delete from list, which is sorted newest first. It keeps the newest retain archives, plus the last
// archive of each of the keptDays previous days in UTC. Only days with an archive count, so that neither a long downtime nor a
// clock jump expires all archives.
func expired(list []backup.Archive, retain int) (files []string) {
	day := func(i int) string { return list[i].Time.UTC().Format(time.DateOnly) }
	days := 0
	for i, f := range list {
		lastOfDay := i > 0 && day(i) != day(i-1)
		if lastOfDay {
			days++
		}
		if i >= retain && (!lastOfDay || days > keptDays) {
			files = append(files, f.File)
		}
	}
	return files
}
