package routing

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"consul.internal/internal/durable"
)

// This file decides when systemd-resolved must forget what it has learned about the agent.
//
// resolved stops using EDNS with a server that has lost queries, or that answers a query without EDNS after it has failed the same
// query with EDNS. It keeps that verdict for as long as lookups continue. Without EDNS, an answer has only udp_answer_limit records.
// The agent cannot see resolved's verdict, so it asks for a reset whenever it may have caused one:
//
//   - It has started, or was frozen. Queries were lost meanwhile.
//   - It has answered SERVFAIL, and has cut an answer since.

const (
	// frozenAfter is the pause that counts as a freeze. resolved gives up on a query after 5 s.
	frozenAfter = 3 * time.Second
	// resetGap is the least time between two resets after SERVFAIL. Other clients cause the same signs, and a reset makes resolved
	// probe the machine's other name servers again.
	resetGap = time.Minute
)

// ResetFile returns the empty file whose modification time changes when the agent asks for a reset.
func ResetFile(dataDir string) string { return filepath.Join(dataDir, "dns-reset") }

// Replies counts the replies of the agent's DNS server.
type Replies struct{ Failed, Cut uint64 }

// resets is the state of the decision. The zero value asks for a reset.
type resets struct {
	answering bool      // no query was lost since the last reset
	seen      Replies   // Failed at the last reset, and Cut at the last look
	suspect   bool      // an answer was cut after a failure
	notBefore time.Time // of a reset for that reason
}

// ask touches the ResetFile if a reset is due. After an error, the reset stays due.
func (r *resets) ask(dataDir string, replies Replies, now time.Time) error {
	r.suspect = r.suspect || (replies.Failed > r.seen.Failed && replies.Cut > r.seen.Cut)
	r.seen.Cut = replies.Cut
	if r.answering && (!r.suspect || now.Before(r.notBefore)) {
		return nil
	}
	err := os.Chtimes(ResetFile(dataDir), now, now) // this also works on a full disk
	if errors.Is(err, fs.ErrNotExist) {
		err = os.WriteFile(ResetFile(dataDir), nil, durable.FileMode)
	}
	if err != nil {
		return err
	}
	if r.answering {
		r.notBefore = now.Add(resetGap)
	}
	r.answering, r.suspect, r.seen = true, false, replies
	return nil
}
