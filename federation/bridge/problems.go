package bridge

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"consul.internal/internal/client/consulhttp"
	"go.uber.org/zap"
)

const (
	// maxProblems limits the number of recorded problems. A failure of the whole source counts once,
	// not once per service.
	maxProblems = 100
	// problemLife is how long a problem is kept after it was last reported. It exceeds every retry
	// and pass interval.
	problemLife = 2 * time.Minute
	// logPause is the minimum time between two warnings about one object.
	logPause = time.Minute
)

// problems records the current errors by object, and logs them.
type problems struct {
	log *zap.Logger
	mu  sync.Mutex
	all map[string]*problem
}

type problem struct {
	text         string // empty once resolved
	seen, logged time.Time
	announced    bool // a warning was logged, and no resolution since
}

func newProblems(log *zap.Logger) *problems { return &problems{log: log, all: map[string]*problem{}} }

// set records the result of the latest attempt for object. A nil err resolves the problem.
func (p *problems) set(object string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old, now := p.all[object], time.Now()
	if err == nil {
		if old != nil && old.announced {
			p.log.Info("a problem with a followed datacenter has ended", zap.String("object", object))
		}
		if old != nil {
			old.text, old.announced = "", false
		}
		return
	}
	if old == nil {
		if len(p.all) >= maxProblems {
			p.expire(now)
		}
		if len(p.all) >= maxProblems && object != objectSource && object != objectServices {
			return
		}
		old = &problem{}
		p.all[object] = old
	}
	old.text, old.seen = Explain(err), now
	if !old.announced && now.Sub(old.logged) >= logPause {
		old.logged, old.announced = now, true
		p.log.Warn("could not synchronise an object with a followed datacenter; see \"consul federation status\"",
			zap.String("object", object), zap.String("error", old.text))
	}
}

func (p *problems) expire(now time.Time) {
	for object, old := range p.all {
		if now.Sub(old.seen) > problemLife {
			delete(p.all, object)
		}
	}
}

func (p *problems) list() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expire(time.Now())
	out := []string{}
	for object, old := range p.all {
		if old.text != "" {
			out = append(out, object+": "+old.text)
		}
	}
	slices.Sort(out)
	return out
}

// Explain formats an error from a request to a source, adding a suggested fix if one is known.
func Explain(err error) string {
	var remedy string
	switch status := consulhttp.Status(err); {
	case status.Code == http.StatusForbidden && strings.Contains(status.Text, "ACL not found"):
		remedy = `the token has expired or was deleted: set a new one in the federation block and run "consul reload"`
	case status.Code == http.StatusForbidden:
		remedy = "give the token read on all nodes and services there, and write for publish"
	case status.Code == http.StatusTooManyRequests:
		remedy = "fewer requests are sent for now: raise the limits of that agent"
	case strings.Contains(status.Text, "No path to datacenter"):
		remedy = "the block must have the name of a datacenter of that cluster"
	case errors.Is(err, context.DeadlineExceeded):
		remedy = "no answer in time: check the network and the load of that agent"
	default:
		return err.Error()
	}
	return fmt.Sprintf("%v; %s", err, remedy)
}
