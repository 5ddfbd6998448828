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
	"consul.internal/mesh/ca"
	"consul.internal/rpc"
	"go.uber.org/zap"
)

// Config configures an Authority.
type Config struct {
	Disabled            bool
	Datacenter, Primary string
	Domain              string // of DNS
	AutoEncrypt         bool   // client agents get certificates
	// File is the configuration of the agent's files; optional. With it the first leader creates
	// the authority at once. Without it the first request does, so that the data of a cluster
	// without a mesh stay readable for earlier releases.
	File *ca.Config
}

// Store is the replicated state, and this server's place in its cluster.
type Store interface {
	// CA returns the state, or nil before the authority is created.
	CA() *ca.State
	// WaitCA returns when CA differs from seen, or ctx has ended.
	WaitCA(ctx context.Context, seen *ca.State)
	// CanWriteCA returns an error unless this server leads, and all servers know the authority.
	CanWriteCA(ctx context.Context) error
	// WriteCA replaces the state if it still has the index of next.
	WriteCA(ctx context.Context, next *ca.State) error
	// CaughtUp reports whether this server has applied what was committed when it started.
	CaughtUp() bool
	IsLeader() bool
	LeaderID() string
	LastContact() time.Duration
}

// Deps are the components that an Authority uses.
type Deps struct {
	Store            Store
	Remote           rpc.Caller          // reaches the primary datacenter
	ReplicationToken func() string       // optional
	Peers            func() []rpc.Caller // the other servers of this datacenter; optional
	Log              *zap.Logger
}

// Authority is the certificate authority on one server.
type Authority struct {
	cfg  Config
	deps Deps

	changing chan struct{}        // held during a change, which may wait for the network
	retiring map[string]time.Time // result of retireDeadlines; guarded by changing
	limit    limiter
	cached   atomic.Pointer[issuer]

	mu       sync.Mutex
	failures map[string]outcome // by duty
}

// New returns an Authority. The leader must run Lead.
func New(cfg Config, deps Deps) *Authority {
	if deps.Log == nil {
		deps.Log = zap.NewNop()
	}
	return &Authority{cfg: cfg, deps: deps, changing: make(chan struct{}, 1), failures: map[string]outcome{}}
}

func (a *Authority) isPrimary() bool { return a.cfg.Primary == "" || a.cfg.Primary == a.cfg.Datacenter }

// change lets edit change a copy of the state, and stores the copy if it differs. Before the
// authority exists, the copy has only the first configuration.
func (a *Authority) change(ctx context.Context, edit func(next *ca.State) error) error {
	select {
	case a.changing <- struct{}{}:
		defer func() { <-a.changing }()
	case <-ctx.Done():
		return fault.Newf(fault.Unavailable, "another change of the certificate authority is in progress: %w", context.Cause(ctx))
	}
	if err := a.deps.Store.CanWriteCA(ctx); err != nil {
		return err
	}
	if err := a.checkClock(ctx); err != nil {
		return err
	}
	old := a.deps.Store.CA().Clone()
	next := old.Clone()
	if next.Index == 0 {
		if next.Config = ca.FromFile("", nil); a.cfg.File != nil {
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
			zap.String("active_root", next.Roots.ActiveRootID), zap.Int("roots", len(next.Roots.Roots)), zap.Bool("new_intermediate", next.Intermediate != old.Intermediate))
	}
	return nil
}

// publish derives the public fields of the roots, and clears the indexes of those that changed.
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

// Ensure creates the authority unless it exists. Only the leader can create it.
func (a *Authority) Ensure(ctx context.Context) error {
	if a.deps.Store.CA() != nil {
		return nil
	}
	if err := a.failure(dutyUpkeep); err != nil {
		return notCreated(err) // the leader retries with backoff; requests must not add to that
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

// notCreated explains an error of create, unless another attempt or server may succeed.
func notCreated(err error) error {
	if err == nil || errors.Is(err, fault.NotLeader) || errors.Is(err, fault.NoLeader) || errors.Is(err, fault.Unknown) || errors.Is(err, fault.Unavailable) {
		return err
	}
	return fault.Newf(fault.Conflict, "the certificate authority could not be created: %v", err)
}

// Configure replaces the configuration, and rotates the root if the new one asks for another.
// After an error the state is unchanged.
func (a *Authority) Configure(ctx context.Context, c ca.Config) error {
	return a.change(ctx, func(next *ca.State) error {
		if c.ModifyIndex != 0 && c.ModifyIndex != next.Config.ModifyIndex {
			return fault.Newf(fault.Conflict, "ModifyIndex did not match existing: the CA configuration has %d; read it again, or leave ModifyIndex out", next.Config.ModifyIndex)
		}
		c, err := c.WithSecretsOf(next.Config)
		if err != nil {
			return err
		}
		if unknown := c.UnknownKeys(); len(unknown) > 0 {
			a.deps.Log.Warn("the new CA configuration has unknown settings, which have no effect; docs/ca.md lists the known ones", zap.Strings("settings", unknown))
		}
		c.State, c.CreateIndex, c.ModifyIndex = nil, next.Config.CreateIndex, 0
		return a.configure(ctx, next, c)
	})
}

// configure gives a state the root and the intermediate that a configuration asks for.
func (a *Authority) configure(ctx context.Context, next *ca.State, c ca.Config) error {
	settings, err := c.Settings()
	if err != nil {
		return err
	}
	before, _ := next.Config.Settings() // zero, and so different, if the first configuration is invalid
	old := next.Clone()
	next.Config = c
	if c.Provider != old.Config.Provider || intermediateSettings(settings) != intermediateSettings(before) {
		next.Intermediate = ca.Signer{}
	}
	// Vault is asked each time, since its root can be replaced there.
	if a.isPrimary() && (c.Provider == ca.Vault || old.RootKey == "" || rootSettings(settings) != rootSettings(before)) {
		if err := a.rotate(ctx, old, next, c.ForceWithoutCrossSigning); err != nil {
			return err
		}
	}
	if next.Intermediate.Cert == "" && (!a.isPrimary() || c.Provider == ca.Vault || settings.UseIntermediate) {
		if err := a.renewIntermediate(ctx, next); err != nil {
			return err
		}
	}
	root := next.Roots.Active()
	root.LeafTTL = max(root.LeafTTL, settings.LeafCertTTL)
	return a.trySigning(ctx, next)
}

// rootSettings returns the settings whose change makes provider consul use another root.
func rootSettings(s ca.Settings) ca.Settings {
	return ca.Settings{PrivateKeyType: s.PrivateKeyType, PrivateKeyBits: s.PrivateKeyBits, PrivateKey: s.PrivateKey, RootCert: s.RootCert, RootGeneration: s.RootGeneration}
}

// intermediateSettings returns the settings whose change takes a new intermediate.
func intermediateSettings(s ca.Settings) ca.Settings {
	return ca.Settings{
		PrivateKeyType: s.PrivateKeyType, PrivateKeyBits: s.PrivateKeyBits, UseIntermediate: s.UseIntermediate,
		VaultSettings: ca.VaultSettings{Address: s.Address, Namespace: s.Namespace, IntermediatePKIPath: s.IntermediatePKIPath, IntermediatePKINamespace: s.IntermediatePKINamespace},
	}
}
