package main

import (
	"fmt"

	"github.com/coreos/go-systemd/v22/daemon"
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
