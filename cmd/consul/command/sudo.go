package command

import (
	"os"
	"regexp"
)

// advisedCommand matches the start of a command in a sentence, but not the unit or the user of the same name.
var advisedCommand = regexp.MustCompile(`(^|"|[:;] |\brun )(consul [a-z])`)

// AsTyped puts sudo before the commands in a piece of advice, if the user needed sudo for the current command on an enrolled machine.
func (c *Command) AsTyped(advice string) string {
	if os.Getenv("SUDO_USER") == "" || c.PackagedAgent() == nil {
		return advice
	}
	return advisedCommand.ReplaceAllString(advice, "${1}sudo $2")
}
