package ui

import (
	"context"
	"errors"

	"consul.internal/httpapi/steered"
)

// withStubs fills in the required dependencies that a test has not set.
func withStubs(d Deps) Deps {
	if d.Events == nil {
		d.Events = new(world)
	}
	if d.Shares == nil {
		d.Shares = unknownShares{}
	}
	if d.Blocked == nil {
		d.Blocked = func(string) bool { return false }
	}
	return d
}

// unknownShares is the Surveyor of an agent that has no names yet.
type unknownShares struct{}

func (unknownShares) Survey(context.Context, steered.SurveyRequest) *steered.Survey {
	return &steered.Survey{Doubt: errors.New("no server has answered")}
}
