package fsm

import (
	"fmt"
	"maps"
	"reflect"

	"github.com/fxamacker/cbor/v2"

	"consul.internal/internal/fault"
	"consul.internal/model/ca"
	"consul.internal/model/capability"
	"consul.internal/model/catalog"
	"consul.internal/model/history"
	"consul.internal/model/promotion"
	"consul.internal/model/query"
	"consul.internal/store/state"
)

// Type identifies a kind of log command. Values are never reused.
type Type uint16

const (
	TypeCluster     Type = 1 // ID and expected size of the cluster
	TypeRegister    Type = 2
	TypeDeregister  Type = 3
	TypeAutopilot   Type = 4  // configuration of autopilot
	TypeCoordinates Type = 5  // network coordinates
	TypeQuery       Type = 8  // prepared queries
	TypeCheckpoint  Type = 9  // state comparison between servers
	TypeConfig      Type = 10 // config entries
	TypeKey         Type = 11 // a key or a tree of keys
	TypeSession     Type = 12
	TypeTxn         Type = 13 // a client's transaction
	TypeCleanup     Type = 14 // removes expired lock delays and old tombstones
	TypeACL         Type = 15 // tokens, policies and roles
	TypeLogin       Type = 16 // auth methods, binding rules, and tokens created by a login
	TypeCA          Type = 17 // the mesh's certificate authority
	TypeVirtual     Type = 18 // virtual addresses of services
	TypeDrain       Type = 19
	TypePromotion   Type = 20 // which datacenter is the primary
	TypeBlock       Type = 21 // blocked tokens
	TypeZone        Type = 22 // DNS zones and their records
	TypeTSIG        Type = 23 // TSIG keys of DNS zones
	TypeObject      Type = 24 // objects of generic kinds
)

// maxCommand limits the size of an encoded command. The largest request is a 512 KiB transaction.
const maxCommand = 4 << 20

// envelope is the log encoding of a command: CBOR (RFC 8949) with named fields.
type envelope[Body any] struct {
	Type  Type             `cbor:"t"`
	Level capability.Level `cbor:"l"`
	Body  Body             `cbor:"b"`
	Time  int64            `cbor:"n,omitempty"` // the leader's time in Unix milliseconds, or 0; see EncodeAt
	// Stamp puts the command's changes into the lasting history. It does not raise Level, because release 0.3.0 may skip it.
	Stamp *history.Stamp `cbor:"h,omitempty"`
}

// rawBody is an undecoded body. Unlike cbor.RawMessage it does not copy the bytes of the
// command.
type rawBody []byte

func (p *rawBody) UnmarshalCBOR(data []byte) error {
	*p = data
	return nil
}

// InitCluster is the body of a TypeCluster command, which records the cluster's ID and size.
type InitCluster struct {
	ID     string
	Expect int // minimum number of voters; 0 if unknown to the leader
	// Source sets state.Cluster.Source, the ID of the data replicated from the primary. It is a field rather than a new command,
	// because release 0.2.0 ignores unknown fields. A secondary datacenter can thus still be downgraded to that release.
	Source string `cbor:",omitempty" level:"4"`
	// NoRestore records that no snapshot of a previous cluster will be restored into this cluster.
	NoRestore bool `cbor:",omitempty" level:"4"`
	// Jumped records that the DNS zone serials have been raised. It clears state.Cluster.JumpDue.
	Jumped bool `cbor:",omitempty" level:"8"`
	// Replica replaces state.Cluster.Replica. Release 0.3.0 skips it.
	Replica *promotion.Replica `cbor:",omitempty" level:"8"`
	// Restoring replaces state.Cluster.Restoring. Release 0.3.0 skips it.
	Restoring *state.PendingRestore `cbor:",omitempty" level:"8"`
	// Removed replaces state.Cluster.Removed.
	Removed *state.RemovedServers `cbor:",omitempty" level:"12"`
}

// SetAutopilot is the body of a TypeAutopilot command.
type SetAutopilot struct {
	Config catalog.Autopilot
	CAS    bool
}

// UpdateCoordinates is the body of a TypeCoordinates command.
type UpdateCoordinates struct {
	Nodes []catalog.NodeCoordinate
}

// ChangeQuery is the body of a TypeQuery command, which writes or deletes a prepared query.
type ChangeQuery struct {
	Query  *query.Query `cbor:",omitempty"` // query to create, or to replace if Update is set
	Update bool         `cbor:",omitempty"` // a query with this ID must exist
	Delete string       `cbor:",omitempty"` // ID of a query to delete
}

func (c *ChangeQuery) apply(tx *state.Txn) (any, error) {
	w := state.QueryWriter{Txn: tx}
	if c.Query != nil {
		return nil, w.Put(c.Query, c.Update)
	}
	return nil, w.Delete(c.Delete)
}

// apply executes a decoded command in a transaction.
type apply func(*state.Txn) (any, error)

// command describes how to decode and apply one command type.
type command struct {
	level  capability.Level // capability level that introduced the command
	body   reflect.Type
	decode func([]byte) (apply, error)
	// plain means that the body has no nested values, so Encode need not check that it decodes.
	plain bool
}

func (c command) asPlain() command {
	c.plain = true
	return c
}

// newCommands returns the table of commands that this release supports.
func newCommands(c codec) map[Type]command {
	all := keyCommands(c)
	maps.Copy(all, map[Type]command{
		TypeCluster: newCommand(capability.First, c, func(tx *state.Txn, in *InitCluster) (any, error) {
			if in.Source != "" {
				tx.SetSource(in.Source)
			}
			if in.Replica != nil {
				tx.SetReplica(*in.Replica)
			}
			if in.Restoring != nil {
				tx.SetRestoring(in.Restoring)
			}
			if in.Removed != nil {
				tx.SetRemoved(in.Removed)
			}
			if in.NoRestore {
				tx.RuleOutRestore()
			}
			if in.Jumped {
				tx.SetJumpDue(false)
			}
			return tx.InitCluster(in.ID, in.Expect), nil
		}),
		TypeAutopilot: newCommand(capability.First, c, func(tx *state.Txn, in *SetAutopilot) (any, error) {
			return tx.SetAutopilot(in.Config, in.CAS), nil
		}),
		TypeCoordinates: newCommand(capability.First, c, func(tx *state.Txn, in *UpdateCoordinates) (any, error) {
			state.Coordinates{Txn: tx}.Update(in.Nodes)
			return nil, nil
		}),
		TypeQuery: newCommand(capability.First, c, func(tx *state.Txn, in *ChangeQuery) (any, error) {
			return in.apply(tx)
		}),
		TypeConfig: newCommand(capability.First, c, func(tx *state.Txn, in *ChangeConfig) (any, error) {
			return in.apply(tx)
		}),
		TypeACL: newCommand(capability.First, c, func(tx *state.Txn, in *ChangeACL) (any, error) {
			return nil, in.apply(tx)
		}),
		TypeLogin: newCommand(capability.First, c, func(tx *state.Txn, in *ChangeLogin) (any, error) {
			return nil, in.apply(tx)
		}),
		TypeCA:         newCommand(capability.Mesh, c, func(tx *state.Txn, in *ca.State) (any, error) { return nil, tx.SetCA(in) }),
		TypeVirtual:    newCommand(capability.Mesh, c, applyVirtual),
		TypeBlock:      newCommand(capability.Federation, c, applyBlock),
		TypeZone:       newCommand(capability.Zones, c, applyZone),
		TypeTSIG:       newCommand(capability.Zones, c, applyTSIG),
		TypeObject:     newCommand(capability.Continuity, c, applyObject),
		TypeDrain:      newCommand(capability.Steering, c, applyDrain),
		TypePromotion:  newCommand(capability.Federation, c, applyPromotion),
		TypeCheckpoint: newCommand(capability.First, c, func(_ *state.Txn, in *Checkpoint) (any, error) { return *in, nil }),
		TypeRegister: newCommand(capability.First, c, func(tx *state.Txn, in *catalog.Registration) (any, error) {
			return nil, tx.EnsureRegistration(in)
		}),
		TypeDeregister: newCommand(capability.First, c, func(tx *state.Txn, in *catalog.Deregistration) (any, error) {
			return nil, tx.Deregister(in)
		}),
	})
	return all
}

// newCommand defines a command that was introduced at the given capability level and is applied by calling do.
func newCommand[T any](level capability.Level, c codec, do func(*state.Txn, *T) (any, error)) command {
	return command{level: level, body: reflect.TypeFor[T](), decode: func(body []byte) (apply, error) {
		in := new(T)
		if err := c.dec.Unmarshal(body, in); err != nil {
			return nil, err
		}
		return func(tx *state.Txn) (any, error) { return do(tx, in) }, nil
	}}
}

// codec is the encoding of commands and snapshots.
type codec struct {
	enc cbor.EncMode
	dec cbor.DecMode
}

// maxNesting limits a command's nesting depth. Snapshots allow more, because their records are
// wrapped in the snapshot stream.
const (
	maxNesting      = 64
	snapshotNesting = maxNesting + 16
)

func newCodec(nesting int) (codec, error) {
	// Sort map keys, so that equal states have equal encodings.
	enc, err := cbor.EncOptions{Sort: cbor.SortBytewiseLexical}.EncMode()
	if err != nil {
		return codec{}, err
	}
	dec, err := cbor.DecOptions{
		MaxNestedLevels: nesting,
		UTF8:            cbor.UTF8DecodeInvalid,            // keys may contain any bytes
		DefaultMapType:  reflect.TypeFor[map[string]any](), // free-form fields originate in JSON, so match its map type
	}.DecMode()
	return codec{enc, dec}, err
}

// Encode encodes a command for the log. shared is the capability level that all servers support. Encode rejects a command that
// needs a higher level or fails to decode, because a server stops at an entry that it cannot apply.
func (f *FSM) Encode(t Type, body any, shared capability.Level) ([]byte, error) {
	return f.EncodeAt(t, body, shared, 0)
}

// EncodeAt is like Encode, but also includes now, the leader's time in Unix milliseconds, from which instance warmups are measured.
// The time is omitted if it is 0.
func (f *FSM) EncodeAt(t Type, body any, shared capability.Level, now int64) ([]byte, error) {
	return f.EncodeStamped(t, body, shared, now, nil)
}

// EncodeStamped is like EncodeAt, but also includes the stamp for the lasting history, which may be nil.
func (f *FSM) EncodeStamped(t Type, body any, shared capability.Level, now int64, stamp *history.Stamp) ([]byte, error) {
	known := f.commands[t]
	env := envelope[any]{Type: t, Level: f.LevelFor(t, body), Body: body, Stamp: stamp}
	if now != 0 {
		env.Time, env.Level = now, max(env.Level, capability.Steering)
	}
	if env.Level > shared {
		return nil, fault.Newf(fault.Unavailable,
			"this request needs a newer version on some servers: "+
				"it has command level %d, and all servers share level %d only; repeat it after the upgrade", env.Level, shared)
	}
	cmd, err := f.codec.enc.Marshal(env)
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "could not encode the change for the raft log: %w", err)
	}
	if len(cmd) > maxCommand {
		return nil, fault.Newf(fault.Invalid,
			"request is too large: %d bytes encoded, at most %d; divide it into several", len(cmd), maxCommand)
	}
	if known.plain {
		return cmd, nil
	}
	if _, err := f.decode(cmd); err != nil {
		return nil, fault.Newf(fault.Invalid, "the change cannot be stored in the raft log: %w", err)
	}
	return cmd, nil
}

// decode decodes a command from the log.
func (f *FSM) decode(data []byte) (apply, error) {
	var env envelope[rawBody]
	if err := f.codec.dec.Unmarshal(data, &env); err != nil {
		return nil, fmt.Errorf("the command in the raft log entry cannot be decoded: %w", err)
	}
	if env.Level > capability.Latest {
		return nil, fmt.Errorf(
			"the raft log entry needs a newer version: its command has level %d, this version knows levels up to %d; "+
				"upgrade this server", env.Level, capability.Latest)
	}
	known, ok := f.commands[env.Type]
	if !ok {
		return nil, fmt.Errorf(
			"the raft log entry needs a newer version: its command has type %d, which this version does not know; "+
				"upgrade this server", env.Type)
	}
	do, err := known.decode(env.Body)
	if err != nil {
		return nil, fmt.Errorf("the command of type %d in the raft log entry cannot be decoded: %w", env.Type, err)
	}
	now, stamp := env.Time, env.Stamp
	if now == 0 && stamp == nil {
		return do, nil
	}
	return func(tx *state.Txn) (any, error) {
		if now != 0 {
			tx.SetTime(now)
		}
		tx.SetStamp(stamp)
		return do(tx)
	}, nil
}
