package history

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"time"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
)

// selection holds the flags that choose changes to a zone's records.
type selection struct{ zone, token, key, since string }

func (s *selection) register(c *command.Command) {
	c.Flags.StringVar(&s.zone, "zone", "", "Undo many changes to the records of this DNS zone, in place of one ID. It needs -since.")
	c.Flags.StringVar(&s.token, "token-id", "", "With -zone, undo only the changes of the token with this accessor ID.")
	c.Flags.StringVar(&s.key, "tsig-key", "", "With -zone, undo only the DNS updates that this TSIG key has signed.")
	c.Flags.StringVar(&s.since, "since", "", "With -zone, undo the changes from this time on: a duration such as 15m, or an RFC 3339 time.")
}

// parameters checks the flags, and returns them as the HTTP endpoint's parameters.
func (s *selection) parameters() (url.Values, error) {
	switch {
	case s.zone == "" || s.since == "":
		return nil, errors.New("Both -zone and -since must be specified to undo many changes.")
	case s.token != "" && s.key != "":
		return nil, errors.New("Only one of -token-id and -tsig-key can be specified.")
	}
	since := s.since
	if d, err := command.ParseDuration(since); err == nil && d > 0 {
		since = d.String()
	} else if _, err := time.Parse(time.RFC3339, since); err != nil {
		return nil, errors.New("-since must be a positive duration such as 15m, or a time such as 2026-03-01T14:30:00Z.")
	}
	parameters := url.Values{"since": {since}}
	if s.token != "" {
		parameters.Set("token-id", s.token)
	}
	if s.key != "" {
		parameters.Set("tsig-key", s.key)
	}
	return parameters, nil
}

// undoRecords previews the undo of the selected changes, and then undoes the changes listed in that preview.
func undoRecords(c *command.Command, s *selection, o undoOptions) error {
	parameters, err := s.parameters()
	if err != nil {
		return c.UsageError(err.Error())
	}
	zone, err := dnszone.ParseZoneName(s.zone)
	if err != nil {
		return command.Failure("Error! %s", err)
	}
	zone = dnszone.Display(zone)
	preview, err := requestUndo(c, o.datacenter, zone, parameters, true)
	if err != nil {
		return err
	}
	writes := !o.dryRun && preview.Written > 0
	asks := writes && !o.yes && c.Interactive()
	if !o.asJSON {
		showRecords(c.Say, &preview)
	} else if asks {
		showRecords(c.Fail, &preview)
	}
	if asks && !c.Confirm("Undo these changes?") {
		return command.Exit(1)
	}
	done := preview
	if writes {
		parameters.Set("since", preview.Since.Format(time.RFC3339Nano))
		parameters.Set("until", strconv.FormatUint(preview.Until, 10))
		if done, err = requestUndo(c, o.datacenter, zone, parameters, false); err != nil {
			return err
		}
	}
	switch {
	case o.asJSON:
		return c.JSON(done, "  ")
	case o.dryRun:
		o.users.Show("", history.Owners(preview.Differences))
		c.Say("This was a dry run. Nothing was changed.")
	case !writes:
		c.Say("Nothing was changed.")
	default:
		showRemarks(c.Say, &done, &preview)
		c.Say("The changes are undone. Record sets written: %d, skipped: %d.", done.Written, len(done.Skipped)+done.SkippedOmitted)
	}
	return nil
}

func requestUndo(c *command.Command, dc, zone string, parameters url.Values, dryRun bool) (effect history.ZoneUndo, err error) {
	parameters.Set("dry-run", strconv.FormatBool(dryRun))
	client, err := c.Open()
	if err != nil {
		return effect, err
	}
	_, err = client.Raw().Write("/v1/undo/zone/"+zone, nil, &effect, writeOptions(dc, parameters))
	if err == nil {
		return effect, nil
	}
	return effect, command.Failure("Error undoing the changes to DNS zone %s: %s", zone, err)
}

func showRecords(say func(string, ...any), u *history.ZoneUndo) {
	say("Matching changes to DNS zone %s since %s: %d", u.Zone, when(u.Since), u.Changes)
	if u.Written > 0 {
		say(undoHeading)
		showDifferences(say, u.Differences, u.Omitted)
	} else {
		say("There is nothing to undo.")
	}
	showRemarks(say, u, new(history.ZoneUndo))
}

// showRemarks prints the skipped record sets and the notes of u, except for those that were shown before.
func showRemarks(say func(string, ...any), u, shown *history.ZoneUndo) {
	for _, s := range u.Skipped {
		if !slices.Contains(shown.Skipped, s) {
			say("Skipped %s: %s", s.Field, s.Reason)
		}
	}
	if u.SkippedOmitted > shown.SkippedOmitted {
		say("Further skipped record sets: %d", u.SkippedOmitted)
	}
	for _, note := range u.Notes {
		if !slices.Contains(shown.Notes, note) {
			say("%s", note)
		}
	}
}
