package situation

import (
	"cmp"
	"fmt"
	"strings"

	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
)

const (
	maxListed = 4   // names in a sentence
	maxOutput = 200 // characters of a check's output
)

// Naming returns a headline such as "Service web is down" or "3 services are down".
func Naming(noun string, names summary.Names, one, many string) string {
	if names.Count == 1 && len(names.First) == 1 {
		return fmt.Sprintf("%s%s %.120s %s", strings.ToUpper(noun[:1]), noun[1:], names.First[0], one)
	}
	return fmt.Sprintf("%d %ss %s", names.Count, noun, many)
}

func phrase(names []string) string { return summary.Few(names).Phrase(maxListed) }

// outputOf returns the beginning of a check's output as one line.
func outputOf(c *catalog.Check, output string) string {
	output = cmp.Or(output, fmt.Sprintf("check %q is %s", cmp.Or(c.Name, c.CheckID), c.Status))
	return fmt.Sprintf("%.*s", maxOutput, strings.Join(strings.Fields(output), " "))
}
