package lab

import (
	"errors"
	"os"
	"time"
)

// pollEvery is the time between two looks.
const pollEvery = 50 * time.Millisecond

// Look returns nil if the agents are as a test wants them, and otherwise what it has found and what it wanted.
type Look func() error

// All returns a Look that holds if all looks do.
func All(looks ...Look) Look {
	return func() (err error) {
		for _, look := range looks {
			err = errors.Join(err, look())
		}
		return err
	}
}

// Now looks once. It is for what a promise says holds at once.
func (c *Cluster) Now(what string, looks ...Look) {
	c.T.Helper()
	if err := All(looks...)(); err != nil {
		c.T.Errorf("%s, at %v: %v", what, time.Since(c.Began), err)
	}
}

// Eventually waits until all looks hold together, and ends the test if they do not by the deadline.
func (c *Cluster) Eventually(within time.Duration, what string, looks ...Look) {
	c.T.Helper()
	if err := poll(within, All(looks...)); err != nil {
		c.T.Fatalf("%s, at %v, after waiting for %v: %v", what, time.Since(c.Began), within, err)
	}
}

// Consistently ends the test unless all looks hold from now until the end of a period.
func (c *Cluster) Consistently(period time.Duration, what string, looks ...Look) {
	c.T.Helper()
	began := time.Now()
	var err error
	broken := func() bool {
		err = All(looks...)()
		return err != nil
	}
	if c.Await(period, broken) {
		c.T.Fatalf("%s, at %v, after %v of %v: %v", what, time.Since(c.Began), time.Since(began), period, err)
	}
}

// Await reports whether ok returns true by the deadline. It is for tests that report a failure in their own way.
func (c *Cluster) Await(within time.Duration, ok func() bool) bool { return await(within, ok) }

// poll returns the result of the first look that holds, or of the last one.
func poll(within time.Duration, look Look) (err error) {
	await(within, func() bool {
		finishInstant()
		err = look()
		return err == nil
	})
	return err
}

// finishInstant lets the agents finish what they do at this instant of fake time. Otherwise the real speed of the disk would decide
// how far they have come when the test takes its next step. A seeded schedule explores those orders, and repeats them.
func finishInstant() {
	if os.Getenv(ScheduleVariable) == "" {
		time.Sleep(time.Nanosecond)
	}
}

// await never pauses beyond the deadline. A long wait looks less often, so that an hour of fake time stays cheap.
func await(within time.Duration, ok func() bool) bool {
	for began := time.Now(); !ok(); {
		waited := time.Since(began)
		if waited >= within {
			return false
		}
		time.Sleep(min(max(pollEvery, waited/200), within-waited))
	}
	return true
}
