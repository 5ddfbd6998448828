package store

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
)

// lastSeenRecord is the on-disk record of when a server last ran as a member of its cluster.
type lastSeenRecord struct {
	LastSeenUnix int64 `json:"last_seen_unix"`
}

// lastSeenInterval is how often lastSeen is saved. The minimum server_rejoin_age_max is several
// times longer.
const lastSeenInterval = time.Hour

const lastSeenFile = "server_metadata.json"

func (s *Store) lastSeenPath() string { return filepath.Join(s.cfg.DataDir, lastSeenFile) }

// downtime returns the time since lastSeen, or 0 if the record is missing or unusable.
func (s *Store) downtime() time.Duration {
	var seen lastSeenRecord
	text, err := os.ReadFile(s.lastSeenPath())
	if err == nil {
		err = json.Unmarshal(text, &seen)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger.Warn("could not read when this server last ran; it behaves as it would after a short downtime and writes the file again",
			zap.String("file", s.lastSeenPath()), zap.Error(err))
	}
	if err != nil || seen.LastSeenUnix <= 0 {
		return 0
	}
	return time.Since(time.Unix(seen.LastSeenUnix, 0))
}

// saveLastSeen keeps lastSeen up to date until the store closes.
func (s *Store) saveLastSeen() {
	tick := time.NewTicker(lastSeenInterval)
	defer tick.Stop()
	for s.ctx.Err() == nil {
		text, err := json.Marshal(lastSeenRecord{time.Now().Unix()})
		if err == nil {
			err = durable.WriteFile(s.lastSeenPath(), text)
		}
		if err != nil {
			s.logger.Warn("could not save when this server last ran, "+
				"so its next start may be treated as a start after a long downtime (server_rejoin_age_max); check the disk of data_dir",
				zap.String("file", s.lastSeenPath()), zap.Error(err))
		}
		select {
		case <-tick.C:
		case <-s.ctx.Done():
		}
	}
}
