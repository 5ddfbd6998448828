package history

import (
	"errors"
	"strings"
	"time"

	"consul.internal/cmd/consul/command"
)

// moment is the value of a flag that takes a time as people write it. The zero value is unset.
type moment struct {
	time.Time
	ago time.Duration // set if the time was given as a duration
}

func (m *moment) String() string { return "" }

func (m *moment) Set(text string) (err error) {
	*m, err = parseMoment(text, time.Now())
	return err
}

// parseMoment reads a time in the zone of now. A time of day without a date is its last occurrence.
func parseMoment(text string, now time.Time) (moment, error) {
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if ago, err := command.ParseDuration(strings.ToLower(strings.TrimSuffix(text, " AGO"))); err == nil && ago == 0 {
		return moment{}, nil // as in -since=0, which sets no limit
	} else if err == nil && ago > 0 {
		return moment{now.Add(-ago), ago}, nil
	}
	if text == "NOW" {
		return moment{Time: now}, nil
	}
	const day = time.DateOnly
	today, yesterday := now.Format(day), now.AddDate(0, 0, -1).Format(day)
	text = strings.NewReplacer("TODAY", today, "YESTERDAY", yesterday, " AM", "AM", " PM", "PM", " UTC", "Z").Replace(text)
	if len(text) > len(day) && text[len(day)] == 'T' {
		text = text[:len(day)] + " " + text[len(day)+1:]
	}
	for _, clock := range []string{" 15:04:05", " 15:04", " 3:04:05PM", " 3:04PM", " 3PM", ""} {
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if t, err := time.ParseInLocation(day+clock+zone, text, now.Location()); err == nil {
				return moment{Time: t}, nil
			}
			for _, date := range []string{now.AddDate(0, 0, 1).Format(day), today, yesterday, now.AddDate(0, 0, -2).Format(day)} {
				if t, err := time.ParseInLocation(day+clock+zone, date+" "+text, now.Location()); err == nil && !t.After(now) {
					return moment{Time: t}, nil
				}
			}
		}
	}
	return moment{}, errors.New(`give a time such as 14:02, "yesterday 14:02" or "2026-03-01 14:02", or a duration such as 90m or 7d`)
}
