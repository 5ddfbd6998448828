package zoneops

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"strings"

	"consul.internal/acl"
	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
	"consul.internal/rpc"
	"consul.internal/server/authz"
	"consul.internal/store/fsm"
	"github.com/hashicorp/go-memdb"
	"go.uber.org/zap"
)

type tsigWrite = func(context.Context, *rpc.TSIGRequest) (*rpc.TSIGReply, error)

// changeKey wraps write in a handler that requires acl:write and holds s.commitLock. The handler runs on the primary datacenter's
// leader.
func (s *Ops) changeKey(write tsigWrite) tsigWrite {
	return func(ctx context.Context, in *rpc.TSIGRequest) (*rpc.TSIGReply, error) {
		if err := s.CheckDatacenter(in.Target); err != nil {
			return nil, err
		}
		if err := s.AuthorizeWrite(ctx, in.Target, acl.ACL, ""); err != nil { // before locking: denied calls must not delay writes
			return nil, err
		}
		unlock, err := s.LockZones(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()
		return write(ctx, in)
	}
}

func (s *Ops) createKey(ctx context.Context, in *rpc.TSIGRequest) (*rpc.TSIGReply, error) {
	k, err := in.Key.Normalized()
	if err != nil {
		return nil, err
	}
	st, name := s.Store.State(), dnszone.Display(k.Name)
	for _, zone := range k.Zones() {
		if s.storedZone(zone) == nil {
			return nil, fault.Newf(fault.Invalid, `TSIG key %s: DNS zone %s does not exist: create it with "consul dns zone create"`,
				name, dnszone.Display(zone))
		}
	}
	_, all := st.TSIGKeys(nil)
	switch old := st.TSIGKey(k.Name); {
	case old != nil && !k.SameSecret(old):
		return nil, fault.Newf(fault.Conflict, "TSIG key %s exists already: delete it first, or choose another name", name)
	case old != nil && !k.Extends(old):
		return nil, fault.Newf(fault.Conflict, "TSIG key %s exists already, and can only get more DNS zones: "+
			`name a new one and also %s, with the names, types and right to transfer that "consul dns key list" shows`,
			name, strings.Join(old.Displayed().Zones(), ", "))
	case old == nil && len(all) >= dnszone.MaxKeys:
		return nil, errTooManyKeys(name)
	}
	if k.Secret == "" {
		secret := make([]byte, 32)
		_, _ = rand.Read(secret) // never fails
		k.Secret = base64.StdEncoding.EncodeToString(secret)
	}
	if err := s.ChangeTSIG(ctx, &fsm.ChangeTSIG{Put: k}); err != nil {
		return nil, err
	}
	s.Log.Info("a TSIG key was created", zap.String("key", name), zap.String("zone", dnszone.Display(k.Zone)))
	out := &rpc.TSIGReply{Key: k}
	v, _ := s.Filter(ctx, in.Target) // on error v is nil, and the warnings omit record names
	for _, zone := range k.Zones() {
		if z := s.storedZone(zone); z != nil {
			s.transferKeyWarnings(&out.Warnings, v, k, z)
		}
	}
	return out, nil
}

func errTooManyKeys(name string) error {
	return fault.Newf(fault.Invalid, "TSIG key %s: the limit on keys is %d; delete some first", name, dnszone.MaxKeys)
}

func (s *Ops) deleteKey(ctx context.Context, in *rpc.TSIGRequest) (*rpc.TSIGReply, error) {
	name, err := dnszone.ParseName(in.Key.Name)
	k := s.Store.State().TSIGKey(name)
	if k == nil {
		return new(rpc.TSIGReply), err
	}
	if err := s.ChangeTSIG(ctx, &fsm.ChangeTSIG{Delete: name}); err != nil {
		return nil, err
	}
	s.Log.Info("a TSIG key was deleted", zap.String("key", dnszone.Display(name)), zap.String("zone", dnszone.Display(k.Zone)))
	out := &rpc.TSIGReply{Key: k.WithoutSecret()}
	for _, zone := range k.Zones() {
		if z := s.storedZone(zone); z != nil && z.Settings.Transfer.NotifyKey == name {
			out.Warnings.Addf("DNS zone %s signs its NOTIFY messages with this key: create the key again, or name another one",
				dnszone.Display(z.Name))
		}
	}
	if s.zoneWithSourceKey(name) != nil {
		out.Warnings.Addf(`a secondary zone is copied with this key: give it another one with "consul dns zone update -key-file=FILE ZONE"`)
	}
	return out, nil
}

func (s *Ops) ChangeTSIG(ctx context.Context, c *fsm.ChangeTSIG) error {
	return s.Write(ctx, func(ctx context.Context) (uint64, error) { return s.Store.ChangeTSIG(ctx, c) })
}

func (s *Ops) listKeys(ctx context.Context, in *rpc.TSIGListRequest) (*rpc.TSIGListReply, error) {
	out := new(rpc.TSIGListReply)
	return out, s.Read(ctx, &in.ReadOptions, &out.ReadMeta, func(ws memdb.WatchSet, v *authz.Filter) (index uint64, err error) {
		if err := v.Need(acl.ACL, "", acl.Read); err != nil {
			return 0, err
		}
		index, out.Keys = s.Store.State().TSIGKeys(ws)
		if !in.Secrets || v.Need(acl.ACL, "", acl.Write) != nil {
			for i, k := range out.Keys {
				out.Keys[i] = k.WithoutSecret()
			}
		}
		return index, nil
	})
}
