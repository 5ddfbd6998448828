package command

import (
	"cmp"
	"errors"
	"flag"
	"io"
	"net/http"
	"strings"

	"github.com/hashicorp/cli"
	"github.com/hashicorp/consul/api"
	"github.com/posener/complete"
)

// App holds the standard input, output and error streams that commands use.
type App struct {
	In       io.Reader
	Out, Err io.Writer
	// Transport is optional. Scenarios set it to reach an agent on a network in memory.
	Transport *http.Transport

	refusals refusals
}

// Command is a subcommand of the consul CLI. Its Do function receives the positional arguments
// and returns an error, which Run prints; see Failure and Exit.
type Command struct {
	*App
	Flags *flag.FlagSet
	Do    func(args []string) error
	// Raw is optional and replaces Do. It receives all words of the command line, and must pass them to Parse.
	Raw func(args []string) int
	// Service marks a command that runs as a systemd service. An invalid flag makes such a command exit with MistakeCode.
	Service bool
	// Verbatim is how many arguments are data even if they look like flags, such as the key and the value of "kv put".
	Verbatim int
	// ForArgument is optional, for a command whose Do refuses all arguments. It returns advice, which is added to that error.
	ForArgument func(word string) string

	asJSON    *bool // set by WithResult
	resultErr error // why Result could not print its value

	synopsis string       // one-line summary for the command list
	usage    string       // the part after "Usage: "
	about    string       // a paragraph or more for -h
	client   *clientFlags // nil if the command does not call an agent
	// idle lists the transports created by Open. Run closes their idle connections on return.
	idle []*http.Transport
	// hidden belongs to the latest client that Open has created.
	hidden *hiddenResults
	// listFlags is true if -h lists the flags. Parent commands have none.
	listFlags bool
	// rules check the combination of flags, see rules.go. Each returns an error message, or "".
	rules []func(given map[string]bool) string
	// given holds the values of each flag on the command line, in their order.
	given map[string][]string
}

// New returns a command with the given help text and an empty flag set that prints errors to a.Err.
func (a *App) New(usage, synopsis, about string) *Command {
	name := strings.TrimPrefix(usage, "consul ")
	if i := strings.IndexAny(name, "[<"); i >= 0 {
		name = strings.TrimSpace(name[:i])
	}
	c := &Command{
		App: a, synopsis: synopsis, usage: usage, about: about, Flags: flag.NewFlagSet(name, flag.ContinueOnError), listFlags: true,
	}
	c.Flags.SetOutput(a.Err)
	c.Flags.Usage = func() { c.Fail("%s", c.usageLine()) }
	return c
}

// Parent returns a command that only has subcommands.
func (a *App) Parent(usage, synopsis, about string) *Command {
	c := a.New(usage, synopsis, about)
	c.listFlags = false
	c.Do = func([]string) error { return Exit(cli.RunResultHelp) }
	return c
}

// Synopsis returns the one-line summary shown in the command list.
func (c *Command) Synopsis() string { return c.synopsis }

// Run parses the flags and runs the command.
func (c *Command) Run(args []string) int {
	if c.Raw != nil {
		return c.Raw(args)
	}
	args, err := c.Parse(args)
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			c.Say("%s", Lines(c.Help()))
			return 0
		}
		if hint := c.flagHint(err); hint != "" {
			c.Fail("%s", hint)
		}
		if c.Service {
			return MistakeCode()
		}
		return 1 // the flag set has printed the error
	}
	if text := c.flagError(); text != "" {
		c.Fail("Error! %s", text)
		return 1
	}
	defer func() {
		for _, t := range c.idle {
			t.CloseIdleConnections() // the process may run more commands
		}
	}()
	err = c.Do(args)
	if err != nil && len(args) > 0 && c.ForArgument != nil {
		err = Failure("%s\n%s", err, c.ForArgument(args[0]))
	}
	code := c.Report(cmp.Or(c.resultErr, err))
	if c.hidden != nil {
		c.hidden.warn(c.App)
	}
	return code
}

// AutocompleteArgs returns the shell completer for positional arguments. It suggests file names
// if the command takes files.
func (c *Command) AutocompleteArgs() complete.Predictor {
	if strings.Contains(c.usage, "FILE") {
		return complete.PredictFiles("*")
	}
	return complete.PredictNothing
}

// AutocompleteFlags returns the shell completers for the command's flags.
func (c *Command) AutocompleteFlags() complete.Flags {
	flags := complete.Flags{}
	c.Flags.VisitAll(func(f *flag.Flag) {
		var value complete.Predictor = complete.PredictAnything
		switch {
		case isSwitch(f):
			value = complete.PredictNothing
		case strings.HasSuffix(f.Name, "-file") || strings.HasSuffix(f.Name, "-dir"):
			value = complete.PredictFiles("*")
		}
		flags["-"+f.Name] = value
	})
	return flags
}

// NoArguments returns an error if there are arguments after the flags.
func NoArguments(args []string) error {
	if len(args) > 0 {
		return Failure("Too many arguments (expected 0, got %d)", len(args))
	}
	return nil
}

// FileArgument returns the single argument FILE, or an error if there is not exactly one.
func FileArgument(args []string) (string, error) {
	switch len(args) {
	case 0:
		return "", Failure("Missing FILE argument")
	case 1:
		return args[0], nil
	}
	return "", Failure("Too many arguments (expected 1, got %d)", len(args))
}

// DoWithClient sets Do for a command that calls an agent and takes no arguments.
func (c *Command) DoWithClient(do func(*api.Client) error) *Command {
	c.Do = func(args []string) error {
		if err := NoArguments(args); err != nil {
			return err
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		return do(client)
	}
	return c
}

// UsageError returns an error that shows text and one line of usage.
func (c *Command) UsageError(text string) error {
	return Failure("%s\n%s", text, c.usageLine())
}

func (c *Command) usageLine() string {
	first, _, _ := strings.Cut(c.usage, "\n")
	return "Usage: " + first
}
