package authority

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

type Config struct {
	Disabled    bool
	Datacenter  string
	Primary     func() string // returns the primary datacenter; restart Lead when the result changes
	Domain      string        // DNS domain
	AutoEncrypt bool          // issue certificates to client agents
	// File is the optional CA configuration from the agent's config files. If it is set, the first leader creates the CA
	// immediately. If it is nil, the CA is created on first use, so that a new cluster stays empty for a snapshot restore.
	File *ca.Config
}

// Store provides access to the replicated CA state and to this server's raft status.
type Store interface {
	// CA returns the state, or nil before the authority is created.
	CA() *ca.State
	// WaitCA blocks until CA returns a state other than seen, or ctx is done.
	WaitCA(ctx context.Context, seen *ca.State)
	// VerifyLeader returns an error unless this server is the leader.
	VerifyLeader(ctx context.Context) error
	// WriteCA stores next, provided that the current state's index still equals next.Index.
	WriteCA(ctx context.Context, next *ca.State) error
	// CaughtUp reports whether this server has applied all entries committed before it started.
	CaughtUp() bool
	IsLeader() bool
	LeaderID() string
	LastContact() time.Duration
}

type Deps struct {
	Store            Store
	Remote           rpc.Caller // for calls to the primary datacenter
	ReplicationToken func() string
	Peers            func() []rpc.Caller // the other servers of this datacenter
	Datacenters      func() []string     // the other datacenters
	Log              *zap.Logger
}

// Authority is the certificate authority on one server.
type Authority struct {
	cfg  Config
	deps Deps

	changing chan struct{}        // lock held during a CA change, which may wait for the network
	retiring map[string]time.Time // result of retireDeadlines; guarded by changing
	limit    limiter
	cached   atomic.Pointer[issuer]

	mu       sync.Mutex
	failures map[string]outcome   // last result of each task, by task name
	warned   map[string]time.Time // when each provider warning was last logged
}

// New returns an Authority for this server. The caller must run Lead while the server is leader.
func New(cfg Config, deps Deps) *Authority {
	return &Authority{cfg: cfg, deps: deps, changing: make(chan struct{}, 1), failures: map[string]outcome{}}
}

func (a *Authority) isPrimary() bool {
	return a.cfg.Primary() == a.cfg.Datacenter
}

// change calls edit on a copy of the state and stores the copy if it was modified. If the CA
// does not exist yet, the copy contains only the initial configuration.
func (a *Authority) change(ctx context.Context, edit func(next *ca.State) error) error {
	select {
	case a.changing <- struct{}{}:
		defer func() { <-a.changing }()
	case <-ctx.Done():
		return fault.Newf(fault.Unavailable, "another change of the certificate authority is in progress: %w", context.Cause(ctx))
	}
	if err := a.deps.Store.VerifyLeader(ctx); err != nil {
		return err
	}
	if err := a.checkClock(ctx); err != nil {
		return err
	}
	old := a.deps.Store.CA().Clone()
	next := old.Clone()
	if next.Index == 0 {
		next.Config = ca.FromFile("", nil)
		if a.cfg.File != nil {
			next.Config = *a.cfg.File
		}
	}
	if err := edit(next); err != nil || next.Roots.Active() == nil {
		return err
	}
	if a.isPrimary() {
		a.retire(next, time.Now())
	}
	if err := publish(old, next); err != nil || reflect.DeepEqual(old, next) {
		return err
	}
	if err := a.deps.Store.WriteCA(ctx, next); err != nil {
		return err
	}
	if next.Roots.Index == 0 {
		a.deps.Log.Info("updated the certificates of the mesh's authority", zap.String("provider", next.Config.Provider),
			zap.String("active_root", next.Roots.ActiveRootID), zap.Int("roots", len(next.Roots.Roots)),
			zap.Bool("new_intermediate", next.Intermediate != old.Intermediate))
	}
	return nil
}

// publish fills in the derived public fields of next's roots and clears the indexes of any root
// that has changed.
func publish(old, next *ca.State) error {
	signer, err := ca.ParseCert(next.LeafSigner().Cert)
	if err != nil {
		return err
	}
	for i := range next.Roots.Roots {
		r := &next.Roots.Roots[i]
		if r.Active = r.ID == next.Roots.ActiveRootID; r.Active {
			r.SigningKeyID, r.IntermediateCerts = ca.Hex(signer.SubjectKeyId), r.CrossSigned
			if own := next.Intermediate.Cert; own != "" {
				r.IntermediateCerts = append([]string{own}, r.CrossSigned...)
			}
		}
		if at := old.Roots.Position(r.ID); at < 0 {
			r.CreateIndex, r.ModifyIndex = 0, 0
		} else if was := old.Roots.Roots[at]; was.Active != r.Active || !slices.Equal(was.IntermediateCerts, r.IntermediateCerts) {
			r.ModifyIndex = 0
		}
	}
	if !next.Roots.Same(&old.Roots) {
		next.Roots.Index = 0
	}
	return nil
}

// Ensure creates the CA if it does not exist yet. Creation succeeds only on the leader.
func (a *Authority) Ensure(ctx context.Context) error {
	if a.deps.Store.CA() != nil {
		return nil
	}
	if err := a.failure(taskUpkeep); err != nil {
		return notCreated(err) // do not try again here: the leader is already retrying with backoff
	}
	return notCreated(a.create(ctx))
}

func (a *Authority) create(ctx context.Context) error {
	return a.change(ctx, func(next *ca.State) error {
		if next.Index != 0 {
			return nil
		}
		return a.configure(ctx, next, next.Config)
	})
}

// notCreated wraps an error from create as a fault.Conflict. If a retry or another server might succeed, it returns err unchanged.
func notCreated(err error) error {
	if err == nil || errors.Is(err, fault.NotLeader) || errors.Is(err, fault.NoLeader) ||
		errors.Is(err, fault.Unknown) || errors.Is(err, fault.Unavailable) {
		return err
	}
	return fault.Newf(fault.Conflict, "the certificate authority could not be created: %v", err)
}

// Configure replaces the CA configuration and rotates the root if c requires a different one.
// On error the state is unchanged.
func (a *Authority) Configure(ctx context.Context, c ca.Config) error {
	return a.setConfig(ctx, c, a.configure)
}

// setConfig prepares an operator's configuration for storage, and passes it to apply.
func (a *Authority) setConfig(ctx context.Context, c ca.Config, apply func(context.Context, *ca.State, ca.Config) error) error {
	return a.change(ctx, func(next *ca.State) error {
		if c.ModifyIndex != 0 && c.ModifyIndex != next.Config.ModifyIndex {
			return fault.Newf(fault.Conflict,
				"ModifyIndex did not match existing: the CA configuration has %d; read it again, or leave ModifyIndex out",
				next.Config.ModifyIndex)
		}
		c, err := c.WithSecretsOf(next.Config)
		if err != nil {
			return err
		}
		if unknown := c.UnknownKeys(); len(unknown) > 0 {
			a.deps.Log.Warn("the new CA configuration has unknown settings, which have no effect; docs/reference/mesh.md lists the known ones",
				zap.Strings("settings", unknown))
		}
		c.State, c.CreateIndex, c.ModifyIndex = nil, next.Config.CreateIndex, 0
		return apply(ctx, next, c)
	})
}

// configure applies c to next, replacing the root and the intermediate as needed.
func (a *Authority) configure(ctx context.Context, next *ca.State, c ca.Config) error {
	settings, err := c.Settings()
	if err != nil {
		return err
	}
	before, _ := next.Config.Settings() // an invalid initial configuration yields zero settings, which count as changed
	old := next.Clone()
	next.Config = c
	if c.Provider != old.Config.Provider || intermediateSettings(settings) != intermediateSettings(before) {
		next.Intermediate = ca.Signer{}
	}
	if a.isPrimary() && mayChangeRoot(old, c.Provider, settings) {
		if err := a.rotate(ctx, old, next, c.ForceWithoutCrossSigning); err != nil {
			return err
		}
	}
	return a.prepareSigning(ctx, next, settings)
}

// prepareSigning obtains an intermediate if next needs one, and signs a test certificate.
func (a *Authority) prepareSigning(ctx context.Context, next *ca.State, settings ca.Settings) error {
	if next.Intermediate.Cert == "" && (!a.isPrimary() || next.Config.Provider == ca.Vault || settings.UseIntermediate) {
		if err := a.renewIntermediate(ctx, next); err != nil {
			return err
		}
	}
	root := next.Roots.Active()
	root.LeafTTL = max(root.LeafTTL, settings.LeafCertTTL)
	return a.trySigning(ctx, next)
}

// mayChangeRoot reports whether a new configuration requires asking the provider for its root. Vault is always asked, since its
// root can be replaced out of band.
func mayChangeRoot(old *ca.State, provider string, settings ca.Settings) bool {
	before, _ := old.Config.Settings() // zero if invalid, which counts as changed
	return provider == ca.Vault || old.RootKey == "" || rootSettings(settings) != rootSettings(before)
}

// rootSettings returns the settings that, when changed, make the consul provider rotate its root.
func rootSettings(s ca.Settings) ca.Settings {
	return ca.Settings{
		PrivateKeyType: s.PrivateKeyType, PrivateKeyBits: s.PrivateKeyBits,
		PrivateKey: s.PrivateKey, RootCert: s.RootCert, RootGeneration: s.RootGeneration,
	}
}

// intermediateSettings returns the settings that, when changed, require a new intermediate.
func intermediateSettings(s ca.Settings) ca.Settings {
	return ca.Settings{
		PrivateKeyType: s.PrivateKeyType, PrivateKeyBits: s.PrivateKeyBits, UseIntermediate: s.UseIntermediate,
		VaultSettings: ca.VaultSettings{
			Address: s.Address, Namespace: s.Namespace, IntermediatePKIPath: s.IntermediatePKIPath,
			IntermediatePKINamespace: s.IntermediatePKINamespace,
		},
	}
}
