package dnszone

import (
	"crypto/rand"
	"encoding/json"
	"net/url"
	"strconv"
)

// A request stays within an agent's limits on the size and the items of a body. A Step has stepItems, and one for each record.
const requestBytes, requestItems, stepItems = 512 << 10, 24_000, 12

// Request is a PUT to the records of a zone.
type Request struct {
	Query url.Values
	Batch Batch
}

// StepBetween returns the step that turns one version of a set into another. One of them may be nil.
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

// Divide returns the requests that write a batch of any size to the zone with a ModifyIndex. With 0 they create the zone. The
// last request makes all of them take effect, or in a dry run has them checked.
func (b Batch) Divide(index uint64, dryRun bool) []Request {
	parts := []Request{{}}
	var bytes, items int
	for _, step := range b.Changes {
		text, _ := json.Marshal(step) // it has only texts and numbers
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
