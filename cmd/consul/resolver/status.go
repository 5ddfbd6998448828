package resolver

import (
	"context"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/condition"
)

// faultCode is the exit code of "consul resolver status" for a fault.
const faultCode = 2

// status is the output of -format=json.
type status struct {
	On       bool
	Findings []statusFinding
}

type statusFinding struct {
	Code         condition.Code
	Fault        bool
	Text, Remedy string
}

func statusCommand(a *command.App, m *Machine) *command.Command {
	c := a.New("consul resolver status [options]", "Shows whether the resolver is on, and what is wrong with it",
		`Shows whether "consul resolver on" is in effect. If so, it looks up a private name and checks
the settings. It changes nothing. Only root can check the routes of DNS zones.

The exit code is 2 if there is a fault. A resolver that is off is not a fault.`).WithResult()
	c.Do = func(args []string) error {
		if err := command.NoArguments(args); err != nil {
			return err
		}
		found := m.Check(context.Background())
		result, faulty := status{On: m.IsOn(), Findings: []statusFinding{}}, len(found.Faults()) > 0
		for _, f := range found {
			result.Findings = append(result.Findings, statusFinding{f.Code, f.Severity.IsFault(), f.Text, f.Next()})
		}
		c.Result(result)
		switch {
		case !result.On:
			c.Say("The resolver is off. See docs/guides/forwarding.md for the ways to resolve the agent's names.")
		case faulty:
			c.Say("The resolver is on, but has a fault.")
		default:
			c.Say("The resolver is on, and this machine resolves the agent's names.")
		}
		for _, f := range result.Findings {
			c.Say("\n%s: %s\n  Next: %s", f.Code, f.Text, f.Remedy)
		}
		if faulty {
			return command.Exit(faultCode)
		}
		return nil
	}
	return c
}
