package dnszone

import (
	"crypto/rand"
	"encoding/json"
	"net/url"
	"strconv"
)

// Limits on one request, which keep it within an agent's limits on the bytes and the JSON items of a body. A Step counts as
// stepItems items, plus one for each record.
const requestBytes, requestItems, stepItems = 512 << 10, 24_000, 12

// Request is a PUT to the records of a zone.
type Request struct {
	Query url.Values
	Batch Batch
}

// StepBetween returns the step that turns the set old into the set now. Either old or now may be nil.
func StepBetween(old, now *Set) Step {
	if now == nil {
		return Step{VerbDelete, Record{Name: old.Name, Type: old.Type, Datacenter: old.Datacenter}}
	}
	step := Step{VerbSet, Record{Name: now.Name, Type: now.Type, Data: now.Texts(), Datacenter: now.Datacenter}}
	if now.Type != ALIAS {
		step.TTL = &now.TTL
	}
	return step
}

// Divide splits a batch of any size into requests. index is the ModifyIndex that the zone must have, or 0 to create the zone. The
// last request commits the whole batch; in a dry run it only validates the batch.
func (b Batch) Divide(index uint64, dryRun bool) []Request {
	parts := []Request{{}}
	var bytes, items int
	for _, step := range b.Changes {
		text, _ := json.Marshal(step) // cannot fail: only strings and numbers
		if bytes+len(text) > requestBytes || items+stepItems+len(step.Data) > requestItems {
			parts, bytes, items = append(parts, Request{}), 0, 0
		}
		last := &parts[len(parts)-1].Batch
		last.Changes, bytes, items = append(last.Changes, step), bytes+len(text), items+stepItems+len(step.Data)
	}
	id := rand.Text()
	for i := range parts {
		q := url.Values{"cas": {strconv.FormatUint(index, 10)}, "create": {strconv.FormatBool(index == 0)}}
		last := i == len(parts)-1
		if len(parts) > 1 || dryRun {
			q.Set("upload", id)
			q.Set("part", strconv.Itoa(i))
			q.Set("more", strconv.FormatBool(!last || dryRun))
		}
		if last && dryRun {
			q.Set("dry-run", "true")
		}
		parts[i].Query, parts[i].Batch.Settings = q, b.Settings
	}
	return parts
}
