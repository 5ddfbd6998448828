package containers

import (
	"cmp"
	"strconv"
	"strings"
	"time"
)

const (
	// defaultStopTimeout is how long the engines wait before they kill a container.
	defaultStopTimeout = 10 * time.Second
	// stopMargin is how long a container may keep running past its stop timeout before it is reported as a problem.
	stopMargin = time.Minute
	sigKill    = "9"
	maxSignal  = 64
)

// life holds facts about one run of a container that cannot be read from the engine again later.
type life struct {
	Started    time.Time
	StopSignal string
	Stopped    time.Time `json:",omitzero"`  // when the container received its stop signal
	Health     string    `json:",omitempty"` // last result of the container's built-in health check
}

// noteHealth records status if it is a check result. It ignores other values, such as "starting".
func (l *life) noteHealth(status string) {
	if status == "healthy" || status == "unhealthy" {
		l.Health = status
	}
}

// noteLife updates k.life from the inspected container c. It also replaces the health status "starting" in c with the last known
// result, because Docker 25 and later report "starting" again after a live restore.
func (k *cacheEntry) noteLife(c *container) {
	if !k.life.Started.Equal(c.State.StartedAt) {
		k.life = life{Started: c.State.StartedAt}
	}
	k.life.StopSignal = c.stopSignal()
	k.noteStop()
	if status := &c.State.Health.Status; *status == "starting" {
		*status = cmp.Or(k.life.Health, *status)
	}
	k.life.noteHealth(c.State.Health.Status)
}

// noteSignal records that the container was sent a signal. All signals are recorded, because the container's stop signal is unknown
// until it has been inspected.
func (k *cacheEntry) noteSignal(signal string, at time.Time) {
	if n, err := strconv.Atoi(signal); err != nil || n < 1 || n > maxSignal || strconv.Itoa(n) != signal {
		return
	}
	if k.signals == nil {
		k.signals = map[string]time.Time{}
	}
	k.signals[signal] = at
	k.noteStop()
}

// noteStop sets k.life.Stopped if the container has received its stop signal or SIGKILL. Stopped stays set until the next start. It
// cannot expire with the stop timeout, because events do not reveal a custom timeout such as "docker stop -t 150".
func (k *cacheEntry) noteStop() {
	if k.life.StopSignal == "" || !k.life.Stopped.IsZero() {
		return
	}
	for _, signal := range []string{sigKill, k.life.StopSignal} {
		if at, ok := k.signals[signal]; ok && !at.Before(k.life.Started) {
			k.life.Stopped = at
		}
	}
}

// stopSignal returns the container's stop signal as a Linux signal number, which is the form that Docker's events use.
func (c *container) stopSignal() string {
	numbers := map[string]string{
		"HUP": "1", "INT": "2", "QUIT": "3", "USR1": "10", "USR2": "12", "TERM": "15", "WINCH": "28", "PWR": "30", "RTMIN+3": "37",
	}
	own := strings.TrimPrefix(strings.ToUpper(cmp.Or(c.Config.StopSignal, "TERM")), "SIG")
	return cmp.Or(numbers[own], own, sigKill)
}

func (c *container) stopTimeout() time.Duration {
	const longest = 24 * 60 * 60
	switch seconds := c.Config.StopTimeout; {
	case seconds == nil:
		return defaultStopTimeout
	case *seconds < 0: // the engine waits forever
		return longest * time.Second
	default:
		return time.Duration(min(*seconds, longest)) * time.Second
	}
}
