package announce

import (
	"context"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"

	"consul.internal/cmd/consul/command"
	"consul.internal/dnsserver/readiness"
	"consul.internal/internal/logx"
	"consul.internal/internal/platform"
	"consul.internal/internal/sleep"
)

func announceCommand(a *command.App) *command.Command {
	c := a.New("consul dns announce [options] ADDRESS...", "Adds and removes shared addresses by the agent's state",
		`Puts each ADDRESS on the interface consul-ready or consul-stale, where BIRD or FRR finds
it, and removes it while the agent is down. The agent must have the addresses in
dns_config.shared_addresses. The unit consul-address runs this command, which needs
CAP_NET_ADMIN and the program ip. See docs/guides/shared-address.md.

SIGTERM withdraws the addresses. SIGUSR2 leaves them to the next process.`).WithClient(false)
	c.Service = true
	var m machine
	c.Flags.BoolVar(&m.vrrp, "vrrp", false, "Leave the addresses to keepalived, which reads the priority file.")
	c.Flags.StringVar(&m.file, "priority-file", PriorityFile, "File that gets 100 for ready, 50 for stale and 0 for down.")
	c.Do = func(args []string) error {
		logx.SurviveClosedOutput()
		if err := platform.NeedsLinux("announcing a shared address"); err != nil {
			return command.Failure("Error: %s", err)
		}
		f := &follower{probe: probe, apply: m.apply, log: c.Fail}
		for _, arg := range args {
			addr, err := netip.ParseAddr(arg)
			if err != nil || addr.Zone() != "" || addr.IsLoopback() || addr.IsUnspecified() || addr.IsMulticast() {
				err = command.Failure("Error! %q is not an address such as 10.53.0.53", arg)
				return command.WithCode(command.MistakeCode(), err)
			}
			f.addrs = append(f.addrs, addr.Unmap())
		}
		if len(args) == 0 {
			err := command.Failure("Missing ADDRESS: for the unit, set ARGS in /etc/default/consul-address")
			return command.WithCode(command.MistakeCode(), err)
		}
		client, err := c.Open()
		if err != nil {
			return err
		}
		f.read = func(ctx context.Context) (readiness.Status, error) { return ReadStatus(ctx, client) }
		return followUntilSignal(f)
	}
	return c
}

func followUntilSignal(f *follower) error {
	stopped, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	ended, cancel := signal.NotifyContext(stopped, syscall.SIGUSR2)
	defer cancel()
	for running := true; running; running = sleep.For(ended, pollEvery) {
		if err := f.step(context.Background()); err != nil { // a signal must not look like a silent agent
			return err
		}
		_, _ = daemon.SdNotify(false, daemon.SdNotifyReady+"\n"+daemon.SdNotifyWatchdog) // systemd reports a missing message
	}
	if stopped.Err() == nil {
		return nil
	}
	return f.set(readiness.Status{State: readiness.Down, Reason: "this command was stopped"})
}
