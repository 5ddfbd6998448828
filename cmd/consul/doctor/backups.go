package doctor

import (
	"context"
	"os"
	"time"

	"consul.internal/model/condition"
)

// backups checks a server's automatic backups. If the agent is running, its settings take precedence over the configuration files.
func (p *checker) backups(context.Context) {
	if !p.Server.Enabled || (p.Dev && p.Snapshots.Interval == 0) {
		return
	}
	stats, _ := p.self["Stats"]["snapshots"].(map[string]any)
	text := func(key string) string {
		s, _ := stats[key].(string)
		return s
	}
	path, interval := p.Snapshots.Path, p.Snapshots.Interval
	if p.self != nil {
		path = text("path")
		interval, _ = time.ParseDuration(text("interval")) // 0 if backups are off
	}
	age, _ := time.ParseDuration(text("age"))
	saved := text("saved") == "true"
	switch {
	case interval == 0:
		p.found.Add(condition.BackupsOff, "automatic backups are off on this server")
		return
	case age > 2*interval && saved:
		p.found.Add(condition.BackupsFail, "the newest archive in %s is %s old, but one is due every %s", path, age, interval)
	case age > 2*interval:
		p.found.Add(condition.BackupsFail, "no archive has been saved in %s for %s", path, age)
	case saved:
		p.found.Pass("backups", "the newest archive in %s is %s old", path, age)
	case text("problem") == "":
		p.found.Pass("backups", "an archive will be saved in %s every %s", path, interval)
	}
	if problem := text("problem"); problem != "" {
		p.found.Add(condition.BackupsFail, "%s", problem)
	}
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o022 != 0 {
		p.found.Add(condition.DirectoryOpen.As(condition.Advice).Under("backups").With(path),
			"other users can replace the archives in %s (mode %04o)", path, info.Mode().Perm())
	}
}
