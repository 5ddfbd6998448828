package ui

import (
	"fmt"
	"strings"
	"time"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/model/history"
	"consul.internal/rpc"
)

// stripMinutes is the number of one-minute cells in a health timeline.
const stripMinutes = 60

// strip is a timeline showing the worst health state in each minute of the last hour.
type strip struct {
	Parts []part
	Label string
	Since time.Time // time of the last change; zero if there was none
}

// part is a run of consecutive minutes with the same state.
type part struct {
	State    string
	At, Wide int
}

// lastHour holds the past hour's check status changes, from which timelines are built.
type lastHour struct{ *rpc.HistoryReply }

// readLastHour fetches the past hour's check changes for a service or node. On error, the page
// is shown without timelines.
func readLastHour(c *call, service, node string) lastHour {
	out, _ := rpc.Call(c.r.Context(), c.Caller, rpc.HistoryList, &rpc.HistoryRequest{
		ReadOptions: c.options(), Last: stripMinutes * time.Minute, Kind: history.Check, Service: service, Node: node,
	})
	return lastHour{out}
}

// addStrips attaches a health timeline to each row.
func (h lastHour) addStrips(rows []checkRow) {
	for i, row := range rows {
		rows[i].Strip = h.strip([]*catalog.Check{row.Check}, func(c *history.Change) bool {
			return c.Node == row.Node && c.ID == row.CheckID
		})
	}
}

// strip builds a timeline by starting from the checks' current state and undoing changes, newest
// first. If the filter function is non-nil, only the changes it accepts are undone.
func (h lastHour) strip(checks []*catalog.Check, applies func(*history.Change) bool) *strip {
	if h.HistoryReply == nil || len(checks) == 0 {
		return nil
	}
	status, count := map[[2]string]catalog.Status{}, map[catalog.Status]int{}
	set := func(node, id string, to catalog.Status) {
		k := [2]string{node, id}
		if to == history.Flapping {
			to = catalog.Warning
		}
		if to == catalog.Critical {
			to = summary.OfCheck(&catalog.Check{CheckID: id, Status: to})
		}
		count[status[k]]--
		count[to]++
		status[k] = to
	}
	for _, c := range checks {
		set(c.Node, c.CheckID, c.Status)
	}
	var cells [stripMinutes]health
	s, changes, minute := new(strip), h.Changes, h.Now.Truncate(time.Minute)
	for i := stripMinutes - 1; i >= 0 && minute.Add(time.Minute).After(h.Since); i, minute = i-1, minute.Add(-time.Minute) {
		for {
			cells[i].Passing += count[catalog.Passing]
			cells[i].Warning += count[catalog.Warning]
			cells[i].Critical += count[catalog.Critical]
			cells[i].Maintenance += count[catalog.Maintenance]
			if len(changes) == 0 || changes[0].At.Before(minute) {
				break
			}
			if c := changes[0]; applies == nil || applies(c) {
				set(c.Node, c.ID, c.From)
				if s.Since.IsZero() {
					s.Since = c.At
				}
			}
			changes = changes[1:]
		}
	}
	s.draw(cells[:])
	return s
}

func (s *strip) draw(cells []health) {
	minutes := map[string]int{}
	for i, cell := range cells {
		state := cell.State()
		minutes[state]++
		if i > 0 && cells[i-1].State() == state {
			s.Parts[len(s.Parts)-1].Wide++
		} else {
			s.Parts = append(s.Parts, part{state, i, 1})
		}
	}
	minutes["unknown"] = minutes["none"]
	var words []string
	for _, state := range []string{"critical", "warning", "maintenance", "passing", "unknown"} {
		if minutes[state] > 0 {
			words = append(words, fmt.Sprintf("%d min %s", minutes[state], state))
		}
	}
	s.Label = "Last hour: " + strings.Join(words, ", ")
}
