package tokens

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"consul.internal/internal/durable"
	"consul.internal/internal/notify"
)

// This file detects that the agent has lost its token for DNS queries, as happens if the token vanishes from the files. The
// weaker token that replaces it may hide private DNS zones, whose names must still not be sent to the recursors. The cause of the loss does
// not matter: an empty token in a command is more likely an unset variable than a request to publish those names.

// hadFile is the file in the data directory that stores a hadTokens. It contains no secret.
const hadFile = "acl-tokens-had.json"

// hadTokens says which of the tokens for DNS queries the agent has had.
type hadTokens struct{ DNS, Default bool }

// TrackLoss makes the Store remember in dataDir which tokens for DNS queries it has had. hadOne is true if other files show
// that the agent had such a token. It is used only if dataDir has no record, because release 0.4.0 kept no record.
func (t *Store) TrackLoss(dataDir string, hadOne bool) {
	defer t.noteTokens()
	t.hadMu.Lock()
	defer t.hadMu.Unlock()
	t.hadPath, t.had.Default, t.hadFailed = filepath.Join(dataDir, hadFile), hadOne, make(chan struct{}, 1)
	text, err := os.ReadFile(t.hadPath)
	if err == nil {
		err = json.Unmarshal(text, &t.had)
	}
	t.hadSaved = err == nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.log.Warn("could not read the list of tokens that this agent has used; "+
			"check the disk", zap.String("file", t.hadPath), zap.Error(err))
	}
}

// LostDNS reports whether DNS queries have fallen back from their former token to the default or the anonymous token.
func (t *Store) LostDNS() bool { return t.lost.Load() }

// noteTokens records the current tokens.
func (t *Store) noteTokens() {
	t.hadMu.Lock()
	defer t.hadMu.Unlock()
	if t.hadPath == "" {
		return
	}
	has := hadTokens{t.Get(DNS) != "", t.Get(Default) != ""}
	had := hadTokens{has.DNS || t.had.DNS, has.Default || t.had.Default}
	lost := !has.DNS && (had.DNS || (had.Default && !has.Default))
	if was := t.lost.Swap(lost); lost && !was {
		t.log.Warn("this agent has lost its token for DNS queries, so the names of DNS zones that it may no longer read are SERVFAIL; " +
			"set acl.tokens.dns, or set the token again by command")
	}
	if had == t.had && t.hadSaved {
		return
	}
	t.had = had
	if err := t.saveHad(); err != nil {
		notify.Signal(t.hadFailed)
		t.log.Warn("could not save the list of tokens that this agent has used; "+
			"check the disk", zap.String("file", t.hadPath), zap.Error(err))
	}
}

// saveHad writes hadFile. The caller holds t.hadMu.
func (t *Store) saveHad() error {
	text, err := json.Marshal(t.had)
	if err == nil {
		err = durable.WriteFile(t.hadPath, append(text, '\n'))
	}
	t.hadSaved = err == nil
	return err
}

// RetrySaves repeats the failed writes of the file of TrackLoss, until ctx is done. It must be called after TrackLoss.
func (t *Store) RetrySaves(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.hadFailed:
		}
		durable.Retry(ctx, func() error {
			t.hadMu.Lock()
			defer t.hadMu.Unlock()
			return t.saveHad()
		})
	}
}
