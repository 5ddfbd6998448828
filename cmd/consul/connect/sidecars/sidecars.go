// Package sidecars implements "consul connect sidecars", which runs the proxy for all sidecars of an agent.
package sidecars

import (
	"cmp"
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.uber.org/zap"

	"consul.internal/cmd/consul/command"
	"consul.internal/internal/boottime"
	"consul.internal/internal/logx"
	"consul.internal/mesh/proxyprocess"
)

// drainTime is how long open connections get to finish at shutdown. It matches the agent's default.
const drainTime = 5 * time.Second

func Commands() command.Set { return command.Set{"connect sidecars": sidecarsCommand} }

func sidecarsCommand(a *command.App) *command.Command {
	c := a.New("consul connect sidecars [options]", "Runs the proxy for all sidecars of an agent",
		`Runs the built-in proxy outside the agent, so that a restart of the agent breaks no connection.
The agent needs connect.proxy_socket, and both must run as the same user. The unit consul-proxy
runs this command.

On SIGHUP it starts the installed binary, which takes over the listeners. The old process ends
with its last connection. On SIGTERM open connections get five seconds.

    $ consul connect sidecars -socket /run/consul/proxy.sock`)
	c.Service = true
	var cfg proxyprocess.Config
	c.Flags.StringVar(&cfg.Agent, "socket", "/run/consul/proxy.sock", "The agent's connect.proxy_socket.")
	c.Flags.StringVar(&cfg.Handover, "handover-socket", "",
		`The socket at which a new process finds the running one. The default is that of -socket with ".handover" appended.`)
	asJSON := c.Flags.Bool("log-json", false, "Writes the log as JSON. Its level is the agent's.")
	c.Do = func(args []string) error {
		logx.SurviveClosedOutput()
		if err := command.NoArguments(args); err != nil {
			return command.WithCode(command.MistakeCode(), err)
		}
		cfg.Handover = cmp.Or(cfg.Handover, cfg.Agent+".handover")
		if err := cfg.Validate(); err != nil {
			return command.WithCode(command.MistakeCode(), command.Failure("Error running the proxy: %s", err))
		}
		log, err := logx.New(logx.Config{JSON: *asJSON, Name: "proxy"}, c.Out)
		if err == nil {
			defer log.Close()
			if os.Getenv(workerVariable) == "" {
				return command.Exit(supervise(log.Logger))
			}
			err = work(cfg, log)
		}
		if err != nil {
			return command.Failure("Error running the proxy: %s", err)
		}
		return nil
	}
	return c
}

// work runs the proxy in a worker process. It returns after a stop signal, or once a successor has taken over and the remaining
// connections have ended.
func work(cfg proxyprocess.Config, log *logx.Logger) error {
	signal.Ignore(syscall.SIGHUP) // only the supervisor handles SIGHUP
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	supervisor := os.NewFile(supervisorFile, "supervisor")
	p := proxyprocess.New(cfg, proxyprocess.Deps{
		Log: log.With(zap.Int("pid", os.Getpid())), SetLevel: log.Level.SetLevel, Clock: boottime.System(),
		Replace: func() { _, _ = supervisor.Write([]byte{sayReplace}) },
	})
	defer p.Close()
	if err := p.Open(ctx); err != nil {
		return err
	}
	_, _ = supervisor.Write([]byte{sayReady})
	select {
	case <-p.Done():
		_, _ = supervisor.Write([]byte{sayDone})
	case <-ctx.Done():
		draining, cancel := context.WithTimeout(context.Background(), drainTime)
		defer cancel()
		p.Drain(draining)
	}
	return nil
}
