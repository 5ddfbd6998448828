package audit

import (
	"time"

	"github.com/hashicorp/go-uuid"
)

// Enrolment is an attempt to use an invitation.
type Enrolment struct {
	Began                        time.Time
	Invitation, Node, RemoteAddr string
}

// Enrolment logs an attempt with its error, which is nil after a success. On a nil Log it does nothing.
func (l *Log) Enrolment(u Enrolment, err error) {
	if l == nil {
		return
	}
	id, _ := uuid.GenerateUUID() // the line matters more than its ID
	now := time.Now()
	result := &response{Status: "enrolled", Duration: milliseconds(now.Sub(u.Began))}
	if err != nil {
		result.Status, result.Outcome = "failed", bounded(err.Error())
	}
	e := &Entry{l: l, e: event{now, "audit", payload{
		ID: id, Version: "1", Type: "EnrolmentEvent", Timestamp: u.Began, Auth: auth{Invitation: u.Invitation},
		Request:  request{Operation: "ENROLL", RemoteAddr: u.RemoteAddr, Names: []string{bounded(u.Node)}},
		Response: result, Stage: "OperationComplete",
	}}}
	e.write()
}
