package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"consul.internal/configs"
	"consul.internal/internal/durable"
	"go.uber.org/zap"
)

// lastSeen is the on-disk record of when a server last ran. A server that rejoins after too long
// offline could resurrect data that the cluster has deleted.
type lastSeen struct {
	LastSeenUnix int64 `json:"last_seen_unix"`
}

// lastSeenInterval is how often lastSeen is saved. The minimum server_rejoin_age_max is several
// times longer.
const lastSeenInterval = time.Hour

func lastSeenPath(s *configs.Settings) string {
	if !s.Server.Enabled || s.Dev || s.Paths.DataDir == "" {
		return ""
	}
	return filepath.Join(s.Paths.DataDir, "server_metadata.json")
}

// checkAbsence returns an error if the server was offline for longer than server_rejoin_age_max.
// A missing or malformed lastSeen file is ignored.
func checkAbsence(s *configs.Settings, now time.Time) error {
	path := lastSeenPath(s)
	if path == "" {
		return nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var p lastSeen
	if json.Unmarshal(text, &p) != nil || p.LastSeenUnix <= 0 {
		return nil
	}
	if away := now.Sub(time.Unix(p.LastSeenUnix, 0)); away > s.Server.RejoinAgeMax {
		return fmt.Errorf("refusing to rejoin cluster because server has been offline for more than the configured server_rejoin_age_max (%s) - "+
			"move the data directory %s away so that it joins as a new server, or raise server_rejoin_age_max", s.Server.RejoinAgeMax, s.Paths.DataDir)
	}
	return nil
}

// saveLastSeen periodically writes the current time to path until ctx is done. It does nothing if
// path is empty.
func saveLastSeen(ctx context.Context, path string, log *zap.Logger) {
	if path == "" {
		return
	}
	tick := time.NewTicker(lastSeenInterval)
	defer tick.Stop()
	for {
		text, err := json.Marshal(lastSeen{time.Now().Unix()})
		if err == nil {
			err = durable.WriteFile(path, text)
		}
		if err != nil {
			log.Warn("could not save when this server last ran; a later start may be refused (server_rejoin_age_max)", zap.String("file", path), zap.Error(err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}
