//go:build !linux || portable

package main

import (
	"go.uber.org/zap"

	"consul.internal/internal/platform"
)

// listenForReloads does nothing, because the socket serves only systemd.
func listenForReloads(chan<- chan<- error, *zap.Logger) (stop func()) { return func() {} }

func reloadProcess(int) error { return platform.NeedsLinux("the flag -pid") }
