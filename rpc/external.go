package rpc

import (
	"time"

	"consul.internal/model/condition"
	"consul.internal/model/extcheck"
)

// Operations by which the leader assigns external checks to checkers.
var (
	// ExternalTake returns a checker's next jobs, waiting up to ExternalHold if there are none. The call also serves as the
	// checker's heartbeat.
	ExternalTake = Method[ExternalTakeRequest, ExternalTakeReply]{Name: "External.Take", Idempotent: true, Takes: ExternalHold}
	// ExternalReport delivers the results of jobs.
	ExternalReport = Method[ExternalReportRequest, Empty]{Name: "External.Report", Idempotent: true}
	// ExternalStatus describes the external checks and the checkers of a datacenter.
	ExternalStatus = Method[ExternalStatusRequest, ExternalStatusReply]{Name: "External.Status", Idempotent: true}
)

const (
	// ExternalHold is how long ExternalTake waits for a job.
	ExternalHold = time.Second
	// MaxExternalJobs is the largest number of jobs or results in one message.
	MaxExternalJobs = 256
)

// ExternalTakeRequest asks for work. The token needs node:write for Node.
type ExternalTakeRequest struct {
	Target
	Node string
	Room int // how many more jobs the checker can run at once
}

// ExternalTakeReply carries the jobs. The list may be empty.
type ExternalTakeReply struct {
	Jobs   []ExternalJob
	Checks int // total number of external checks, across all checkers
}

// ExternalJob is one run of a task.
type ExternalJob struct {
	ID   uint64
	Task extcheck.Task
}

// ExternalReportRequest carries a checker's results, keyed by job ID.
type ExternalReportRequest struct {
	Target
	Node    string
	Results map[uint64]extcheck.Result
}

// ExternalStatusRequest needs operator:read.
type ExternalStatusRequest struct{ Target }

// ExternalStatusReply is the reply of GET /v1/operator/external-checks.
type ExternalStatusReply struct {
	Checks   int               // how many external checks and probes the catalog has
	Checkers []ExternalChecker // sorted by node
	NotRun   int               // number of checks that no checker may run
	Problems []ExternalProblem // up to 20 of the NotRun checks; only those that the token may read
}

// ExternalChecker describes a checker, as seen by the current leader.
type ExternalChecker struct {
	Node string
	Runs uint64 // results that it has delivered
	// Overruled reports that, three times in the last minute, a check failed or hung at this checker and then passed at another
	// checker. Once is not enough, because the target may have just recovered.
	Overruled bool
}

// ExternalProblem says why no checker runs a check.
type ExternalProblem struct{ Node, CheckID, Service, Error string }

// Conditions reports whether any agent runs the external checks.
func (s ExternalStatusReply) Conditions() (l condition.List) {
	switch {
	case s.Checks == 0:
	case len(s.Checkers) == 0:
		l.Add(condition.NoChecker, "no agent runs the external checks, so their status stays as it is (checks: %d)", s.Checks)
	case len(s.Checkers) == 1:
		l.Add(condition.OneChecker,
			"only %s runs the external checks, so a fault in its network would make them all fail (checks: %d)", s.Checkers[0].Node, s.Checks)
	default:
		l.Pass("external", "%d checkers share the external checks (checks: %d)", len(s.Checkers), s.Checks)
	}
	for _, c := range s.Checkers {
		if c.Overruled {
			l.Add(condition.CheckerOverruled, "checks fail or hang at %s, and pass at other checkers", c.Node)
		}
	}
	for _, problem := range s.Problems {
		l.Add(condition.ExternalCheckNotRun, "%s is not run: %s",
			extcheck.Key{Node: problem.Node, CheckID: problem.CheckID}, problem.Error)
	}
	if more := s.NotRun - len(s.Problems); more > 0 {
		l.Add(condition.ExternalCheckNotRun, "further external checks are not run: %d", more)
	}
	return l
}
