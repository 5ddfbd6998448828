package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"go.uber.org/zap"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/klog/v2"

	"consul.internal/internal/sleep"
)

// syncer is one replica of the program. It competes for the Lease, and syncs the catalog while it is the holder.
type syncer struct {
	cfg       *config
	kube      *rest.RESTClient
	log       *zap.Logger
	lease     lease
	heart     heartbeat
	clusterID string // set by run before the first campaign
	stop      context.CancelFunc
	wg        sync.WaitGroup

	mu       sync.Mutex
	term     *term  // nil on standby; only run writes it, so run may read it without mu
	past     status // the cluster's ID, and the counters of former terms
	leaseErr error  // error from the last Lease request
	warned   bool   // the current outage has been logged
}

func newSyncer(cfg *config, kube *rest.RESTClient, log *zap.Logger) *syncer {
	host, _ := os.Hostname() // only makes the holder identity readable
	return &syncer{
		cfg: cfg, kube: kube, log: log,
		lease: lease{kube: kube, name: objectName{cfg.leaseNamespace, cfg.leaseName}, identity: host + "_" + rand.Text()[:8]},
		heart: heartbeat{consul: cfg.consul, node: cfg.node, log: log, early: make(chan struct{}, 1)},
	}
}

// Open starts the leader election and the heartbeats, which run until Close.
func (s *syncer) Open(ctx context.Context) error {
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.wg.Go(func() { s.run(ctx) })
	s.wg.Go(func() { s.heart.run(ctx, s.status, s.trigger) })
	return nil
}

// Close stops syncing and releases the Lease. The instances stay in the catalog.
func (s *syncer) Close() error {
	s.stop()
	s.wg.Wait()
	s.resign()
	return nil
}

// resign stops syncing and releases the Lease. It does nothing on a standby replica.
func (s *syncer) resign() {
	if s.term == nil {
		return
	}
	s.endTerm()
	s.log.Info("this replica is no longer active")
	ctx, cancel := context.WithTimeout(context.Background(), leaseTimeout)
	defer cancel()
	if err := s.lease.release(ctx); err != nil {
		s.log.Warn("cannot release the Lease; another replica takes over when it has expired", zap.Error(err))
	}
}

func (s *syncer) run(ctx context.Context) {
	for ; ctx.Err() == nil; sleep.For(ctx, leaseEvery) {
		if !s.heart.cutOff.Load() {
			if err := s.identify(ctx); err == nil {
				s.campaign(ctx)
			} else if ctx.Err() == nil {
				s.noteLease(fmt.Errorf("namespace kube-system: %w", err))
			}
		}
		switch t := s.term; {
		case ctx.Err() != nil:
			return
		case s.heart.cutOff.Load():
			// Record a Lease error before resigning, because a standby replica without that error stops its heartbeats. The
			// heartbeats must continue to detect that the agent is back.
			s.skipWarning()
			s.noteLease(errors.New("this replica leaves the Lease to others, because it reaches no agent with a leader"))
			s.resign()
		case t != nil:
			s.endTerm()
			s.log.Info("this replica is no longer active")
			if s.leaseErr != nil && t.hasLoggedOutage() {
				s.skipWarning()
			}
			s.noteLease(s.leaseErr)
		}
	}
}

// identify sets s.clusterID to the UID of the kube-system namespace, if it is not set yet.
func (s *syncer) identify(ctx context.Context) error {
	if s.clusterID != "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaseTimeout)
	defer cancel()
	var system struct{ Metadata struct{ UID string } }
	err := fetch(ctx, s.kube.Get().AbsPath("/api/v1/namespaces/kube-system"), &system)
	if s.clusterID = system.Metadata.UID; err == nil && s.clusterID == "" {
		return errors.New("the answer has no UID")
	}
	return err
}

// campaign acquires the Lease, starts syncing and keeps renewing the Lease. It returns when the Lease is lost, when heartbeats stop
// reaching the Consul leader, or when ctx is done. The caller must end s.term afterwards.
func (s *syncer) campaign(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(klog.NewContext(ctx, logr.Discard())) // Silence client-go, because noteLease logs each outage once.
	defer cancel()
	var previous string
	s.lease.observe = func(holder string, err error) {
		if err != nil {
			s.noteLease(fmt.Errorf("lease %v: %w", s.lease.name, err))
			return
		}
		s.noteLease(nil)
		switch {
		case holder == previous:
		case previous == s.lease.identity:
			cancel() // Another replica took over, for example while this process was frozen. Stop now rather than after renewDeadline.
		case holder != "" && holder != s.lease.identity:
			s.log.Info("this copy waits, because another holds the Lease", zap.String("holder", holder))
		}
		previous = holder
	}
	elected := make(chan struct{}, 1)
	wg.Go(func() {
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{ // panics only on an invalid config
			Lock: &s.lease, LeaseDuration: leaseDuration, RenewDeadline: renewDeadline, RetryPeriod: leaseEvery,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(context.Context) { elected <- struct{}{} },
				OnStoppedLeading: cancel,
			},
		})
	})
	for ctx.Err() == nil && !s.heart.cutOff.Load() {
		select {
		case <-elected:
			s.log.Info("this copy is active", zap.String("identity", s.lease.identity))
			s.beginTerm(ctx)
		case <-time.After(leaseEvery):
		case <-ctx.Done():
		}
	}
}

// noteLease records the result of a Lease request and logs each outage once. It does not log a failure while this replica is
// active, because the renewal is still being retried.
func (s *syncer) noteLease(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.past.ClusterID, s.leaseErr = s.clusterID, err
	switch {
	case err != nil && !s.warned && s.term == nil:
		s.log.Warn("cannot use the API server, so the instances stay as they are; check it, and that the manifest is applied", zap.Error(err))
		s.warned = true
	case err == nil && s.warned:
		s.log.Info("this replica can use the Lease again")
		s.warned = false
	}
}

// skipWarning keeps noteLease from logging an outage that has already been logged elsewhere.
func (s *syncer) skipWarning() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warned = true
}

func (s *syncer) beginTerm(ctx context.Context) {
	t := newTerm(s.kube, &target{config: s.cfg, clusterID: s.clusterID, heart: &s.heart, log: s.log}, s.log)
	_ = t.Open(ctx) // never fails
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = t
	select {
	case s.heart.early <- struct{}{}: // send a heartbeat now: the node's metadata depends on heartbeat support
	default:
	}
}

func (s *syncer) endTerm() {
	_ = s.term.Close() // never fails
	last := s.status()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term, s.past.Written, s.past.Removed, s.past.Failures = nil, last.Written, last.Removed, last.Failures
}

func (s *syncer) trigger() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.term != nil {
		s.term.Trigger()
	}
}

func (s *syncer) status() status {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.past
	if s.leaseErr != nil {
		now.LeaseError = s.leaseErr.Error()
	}
	now.HeartbeatFailures = s.heart.failures.Load()
	if s.term != nil {
		now.Active, now.Status = true, s.term.Status()
		now.Written += s.past.Written
		now.Removed += s.past.Removed
		now.Failures += s.past.Failures
	}
	return now
}
