package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/intention"
	"consul.internal/rpc"
)

type intentionsData struct {
	filters
	pager
	Rows                []*intention.Intention
	Source, Destination string
	Decision            *intention.Decision
	Refusal             string // error message if the decision could not be obtained
}

func readIntentions(c *call, pg *page) ([]*intention.Intention, error) {
	out, err := readLive(c, pg, rpc.IntentionList, &rpc.IntentionListRequest{ReadOptions: c.options()})
	if err != nil {
		return nil, err
	}
	return out.Intentions, nil
}

// decideConnection asks a server whether one service may connect to another.
func decideConnection(c *call, source, destination string) (*intention.Decision, error) {
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.IntentionCheck, &rpc.IntentionCheckRequest{
		ReadOptions: c.options(), Source: source, Destination: destination,
	})
	if err != nil {
		return nil, err
	}
	return &out.Decision, nil
}

// intentions loads the list of intentions. If the URL specifies a source and a destination, it
// also checks whether that connection is allowed.
func intentions(c *call, pg *page) error {
	d := &intentionsData{
		filters: filtersOf(c), Source: strings.TrimSpace(c.q.Get("source")), Destination: strings.TrimSpace(c.q.Get("destination")),
	}
	pg.Title, pg.Data, pg.MayWrite = "Intentions", d, c.writesAny(acl.Intention)
	all, err := readIntentions(c, pg)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(slices.Clone(all), func(i *intention.Intention) bool {
		return !matches(d.Search, i.SourceName, i.DestinationName, i.Description)
	})
	if c.q.Has("sort") { // otherwise keep precedence order
		sortRows(c, pg, all, func(i *intention.Intention, column string) string {
			switch column {
			case "destination":
				return i.DestinationName
			case "action":
				return i.Action
			}
			return i.SourceName
		})
	}
	d.Rows, d.pager = paginate(c, all, itemsPerPage)
	if d.Source != "" && d.Destination != "" {
		if d.Decision, err = decideConnection(c, d.Source, d.Destination); err != nil {
			d.Refusal = err.Error()
		}
	}
	return nil
}

func intentionDraft(c *call) (*draft, error) {
	list := c.link(c.dc, "intentions")
	d := &draft{Noun: "intention", Back: list, list: list, endpoint: "/v1/connect/intentions/exact", primary: true}
	i := intention.Intention{SourceName: c.part(1), DestinationName: c.part(2), Action: intention.Allow}
	read := func() (*rpc.IntentionsReply, error) {
		return rpc.Call(c.r.Context(), c.Caller, rpc.IntentionGet, &rpc.IntentionGetRequest{
			ReadOptions: c.current(), Source: i.SourceName, Destination: i.DestinationName,
		})
	}
	apply := func(op intention.Op) error {
		_, err := rpc.Call(c.r.Context(), c.Caller, rpc.IntentionApply,
			&rpc.IntentionApplyRequest{Target: c.target(), Op: op, Intention: i})
		return err
	}
	if i.SourceName == "" {
		d.Fields = []field{
			{Name: "source", Label: "Source", Hint: "the service that connects; * for all", Value: c.q.Get("source")},
			{Name: "destination", Label: "Destination", Hint: "the service that it connects to; * for all", Value: c.q.Get("destination")},
		}
	} else {
		out, err := read()
		if err != nil || len(out.Intentions) == 0 {
			return nil, cmp.Or(err, missing("This intention does not exist."))
		}
		i = *out.Intentions[0]
		d.Name, d.Index = i.SourceName+" → "+i.DestinationName, i.ModifyIndex
	}
	d.Fields = append(d.Fields,
		field{Name: "decision", Label: "Action", Kind: "one", Options: []string{intention.Allow, intention.Deny}, Value: i.Action},
		field{Name: "description", Label: "Description", Value: i.Description})
	put, remove := intention.Put, intention.Delete
	if i.ID != "" {
		put, remove = intention.UpdateByID, intention.DeleteByID
	}
	d.remove = func() error { return apply(remove) }
	d.save = func(f url.Values) (string, error) {
		i.Action, i.Description = f.Get("decision"), f.Get("description")
		if d.Index == 0 {
			i.SourceName, i.DestinationName = strings.TrimSpace(f.Get("source")), strings.TrimSpace(f.Get("destination"))
			if out, err := read(); err != nil || len(out.Intentions) > 0 {
				return "", cmp.Or(err,
					fault.Newf(fault.Invalid, "an intention from %q to %q already exists: edit that one", i.SourceName, i.DestinationName))
			}
		}
		return list, apply(put)
	}
	return d, nil
}
