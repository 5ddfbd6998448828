package ui

import (
	"time"

	"consul.internal/model/history"
)

func someChange(name string) history.Comparison {
	return history.Comparison{
		Entry: history.Entry{
			ID: history.ID{Number: 7}, Time: time.Unix(7200, 0), Kind: history.Record, Verb: history.Changed, Name: name, Detail: evil,
			Author: history.Author{Via: history.ViaUpdate, Name: evil}, Versioned: true,
		},
		Differences: []history.Difference{{Field: evil, Before: []string{evil}}}, Notes: []string{evil},
	}
}
