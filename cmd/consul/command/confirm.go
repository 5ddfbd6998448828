package command

import (
	"bufio"
	"fmt"
	"os"
	"strings"
)

// Interactive reports whether a user can see a question and answer it: standard input and
// standard error are terminals.
func (a *App) Interactive() bool {
	in, ok := a.In.(*os.File)
	return ok && isTerminal(in) && isTerminal(a.Err)
}

// Confirm asks a question on standard error and reports whether the answer is yes.
func (a *App) Confirm(question string) bool {
	_, _ = fmt.Fprintf(a.Err, "%s [yes/no] ", question) // write errors are ignored; see Say
	line, _ := bufio.NewReader(a.In).ReadString('\n')   // no answer means no
	answer := strings.ToLower(strings.TrimSpace(line))
	if answer == "yes" || answer == "y" {
		return true
	}
	a.Fail("\nNothing was changed, because the command was not confirmed. Answer yes, or use -yes.")
	return false
}
