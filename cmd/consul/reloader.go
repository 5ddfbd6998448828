package main

import (
	"context"
	"os"
	"slices"
	"sync"

	"consul.internal/configs"
	"consul.internal/daemon"
	"consul.internal/internal/logx"
	"consul.internal/internal/warning"
	"consul.internal/model/condition"
)

// reloader reloads the configuration for SIGHUP, the reload socket and the HTTP API, and remembers a failure.
type reloader struct {
	args []string
	log  *logx.Logger

	mu       sync.Mutex
	agent    *daemon.Daemon
	failed   error    // of the latest reload
	warnings []string // about the configuration in effect
}

// attach sets the agent to reload. A move to another address replaces the agent.
func (r *reloader) attach(d *daemon.Daemon) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.agent = d
}

// reload reads the configuration and applies it. An invalid configuration changes nothing. It returns the warnings that the
// former configuration did not have.
func (r *reloader) reload(context.Context) (added warning.List, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	systemdNotify(stateReloading())
	defer systemdNotify(stateReady)
	former := r.warnings
	r.failed = r.apply()
	for _, w := range r.warnings {
		if !slices.Contains(former, w) {
			added.Addf("%s", w)
		}
	}
	return added, r.failed
}

func (r *reloader) apply() error {
	r.log.Info("Reloading configuration...")
	settings, warnings, err := configs.ImageOf(os.Getenv).Load(r.args, configs.SystemHost())
	if err != nil {
		return err
	}
	for _, w := range warnings {
		r.log.Warn(w)
	}
	if err := r.agent.Reload(settings); err != nil {
		return err
	}
	r.warnings = warnings
	return r.log.SetLevel(settings.Log.Level)
}

// status compares the agent with its files. It waits for a reload in progress.
func (r *reloader) status() condition.Configuration {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.agent.CompareFiles(configs.SystemHost())
	if r.failed != nil {
		c.ReloadError = r.failed.Error()
	}
	return c
}
