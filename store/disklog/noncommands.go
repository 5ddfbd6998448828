package disklog

import (
	"sync"

	"github.com/hashicorp/raft"
)

// NonCommands tracks the index ranges of log entries that raft does not pass to the FSM. The FSM
// never reaches such an index, so a reader must wait for the last command before it instead.
type NonCommands struct {
	mu   sync.Mutex
	last uint64 // index of the last entry added
	runs []run
}

// run is an inclusive range of log indexes.
type run struct{ first, last uint64 }

// maxRuns limits the number of index ranges kept. An election followed by a command adds one range. Far fewer than maxRuns
// elections can occur while a read waits.
const maxRuns = 256

// Add records a stored entry. It must be called for every entry, in order.
func (o *NonCommands) Add(log *raft.Log) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for n := len(o.runs); n > 0 && o.runs[n-1].last >= log.Index; n-- {
		// The log's tail was truncated and is being rewritten.
		if o.runs[n-1].last = log.Index - 1; o.runs[n-1].last >= o.runs[n-1].first {
			break
		}
		o.runs = o.runs[:n-1]
	}
	if log.Index > o.last+1 {
		// The gap is covered by a snapshot that has already been restored.
		o.addRun(run{o.last + 1, log.Index - 1})
	}
	o.last = log.Index
	if log.Type != raft.LogCommand && log.Type != raft.LogConfiguration {
		o.addRun(run{log.Index, log.Index})
	}
}

func (o *NonCommands) addRun(r run) {
	if n := len(o.runs); n > 0 && o.runs[n-1].last+1 == r.first {
		o.runs[n-1].last = r.last
		return
	}
	if len(o.runs) == maxRuns {
		o.runs = append(o.runs[:0], o.runs[1:]...)
	}
	o.runs = append(o.runs, r)
}

// LastCommand returns the index of the last entry up to index that the FSM receives.
func (o *NonCommands) LastCommand(index uint64) uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	for i := len(o.runs) - 1; i >= 0; i-- {
		if r := o.runs[i]; r.first <= index && index <= r.last {
			return r.first - 1
		}
	}
	return index
}

// Memory is an in-memory log store for agents without a data directory.
type Memory struct {
	*raft.InmemStore
	NonCommands *NonCommands
}

func (l Memory) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l Memory) StoreLogs(logs []*raft.Log) error {
	for _, log := range logs {
		l.NonCommands.Add(log)
	}
	return l.InmemStore.StoreLogs(logs)
}
