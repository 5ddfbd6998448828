package audit

import (
	"time"

	"github.com/hashicorp/go-uuid"
)

// Update is a DNS update (RFC 2136) that has been answered.
type Update struct {
	Began      time.Time
	Key        string // the name of the TSIG key
	RemoteAddr string
	Zone       string
	Names      []string // the names that the update changes
	Status     string   // response code, such as NOERROR
	Outcome    string
}

// maxNames limits the total bytes of names in one log line. The last name may exceed the limit. The limit is low because JSON
// escaping can expand one byte to six, and a sink truncates lines at 16 KiB.
const maxNames = 1024

// Update logs a DNS update. An update with many names is split over several lines with the same ID. On a nil Log, Update does
// nothing.
func (l *Log) Update(u Update) {
	if l == nil {
		return
	}
	id, _ := uuid.GenerateUUID() // on error, log the event without an ID
	now := time.Now()
	e := &Entry{l: l, e: event{now, "audit", payload{
		ID: id, Version: "1", Type: "DNSUpdateEvent", Timestamp: u.Began, Auth: auth{Key: bounded(u.Key)},
		Request:  request{Operation: "UPDATE", RemoteAddr: u.RemoteAddr, Zone: bounded(u.Zone)},
		Response: &response{Status: u.Status, Duration: milliseconds(now.Sub(u.Began)), Outcome: u.Outcome},
		Stage:    "OperationComplete",
	}}}
	for rest := u.Names; ; {
		n := 0
		for size := 0; n < len(rest) && size < maxNames; n++ {
			size += len(rest[n])
		}
		e.e.Payload.Request.Names, rest = rest[:n], rest[n:]
		e.write()
		if len(rest) == 0 {
			return
		}
	}
}
