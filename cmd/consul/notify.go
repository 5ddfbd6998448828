package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"consul.internal/internal/fdstore"
	"consul.internal/internal/sleep"
	"github.com/coreos/go-systemd/v22/activation"
	"github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// States of the sd_notify protocol.
const (
	stateReady    = daemon.SdNotifyReady
	stateStopping = daemon.SdNotifyStopping
)

// systemdNotify sends a state to the service manager, if NOTIFY_SOCKET names one. Errors
// are ignored: the agent runs without the service manager.
func systemdNotify(state string) { _, _ = daemon.SdNotify(false, state) }

// stateReloading returns the sd_notify message that announces a reload. It includes a monotonic
// timestamp, which systemd uses to match the subsequent READY=1 to its reload request.
func stateReloading() string {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts); err != nil {
		return daemon.SdNotifyReloading
	}
	return fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, ts.Nano()/1000)
}

// storedSockets returns the service manager's descriptor store, or nil if the unit has none.
func storedSockets() (*fdstore.Store, error) {
	manager := os.Getenv("NOTIFY_SOCKET")
	if room, _ := strconv.Atoi(os.Getenv("FDSTORE")); room <= 0 || manager == "" {
		return nil, nil
	}
	return fdstore.New(manager, activation.Files(true))
}

// startWatchdog feeds the service manager's watchdog, if the unit has one, until stop is called.
func startWatchdog(alive func(context.Context) error, log *zap.Logger) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	if limit, _ := daemon.SdWatchdogEnabled(true); limit > 0 {
		wg.Go(func() { feedWatchdog(ctx, limit, alive, systemdNotify, log) })
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

// feedWatchdog checks the agent five times within the limit, so that a single lost query does not cause a restart.
func feedWatchdog(ctx context.Context, limit time.Duration, alive func(context.Context) error, notify func(string), log *zap.Logger) {
	for sleep.For(ctx, limit/5) {
		if err := alive(ctx); err == nil {
			notify(daemon.SdNotifyWatchdog)
		} else if ctx.Err() == nil {
			log.Warn("The agent seems to hang, and systemd restarts it if the hang lasts", zap.Duration("watchdog", limit), zap.Error(err))
		}
	}
}
