package ui

import (
	"strings"

	"consul.internal/model/history"
)

// checkTitle returns a heading for a service's check, as in "Check “disk” of web".
func checkTitle(check, service string) string {
	if history.HasDefaultName(check, service) {
		return "Check of " + shorten(service, shortText)
	}
	return "Check “" + shorten(check, shortText) + "” of " + shorten(service, shortText)
}

// drainTitle spells out "availability zone" in a drain's selection, for the pages that also show DNS zones. It takes the text,
// because the history lists a drain only by that.
func drainTitle(selection string) string {
	if strings.HasPrefix(selection, "zone ") {
		return "availability " + selection
	}
	return strings.Replace(selection, " in zone ", " in availability zone ", 1)
}
