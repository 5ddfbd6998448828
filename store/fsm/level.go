package fsm

import (
	"consul.internal/acl"
	"consul.internal/model/capability"
	"consul.internal/model/configentry"
)

// LevelFor returns the capability level that a server needs to apply a command. Writing a traffic policy, or a config entry with
// Active set, needs a higher level than other config writes. This makes Encode reject the write while older servers remain. Without
// the higher level, Trim would strip the new fields and an empty config entry would be logged.
func (f *FSM) LevelFor(t Type, body any) capability.Level {
	if c, ok := body.(*ChangeObject); ok {
		return max(f.commands[t].level, c.Object.Level)
	}
	if c, ok := body.(*ChangeLogin); ok && c.Method != nil && c.Method.Type == acl.MethodOIDC {
		return capability.SignOn
	}
	c, ok := body.(*ChangeConfig)
	switch {
	case !ok || c.Put == nil:
	case c.Put.HasThreshold():
		return capability.Threshold
	case c.Put.Everywhere(), c.Put.IsNetworks():
		return capability.Continuity
	case c.Put.Kind == configentry.KindTrafficPolicy || c.Put.Active:
		return capability.Steering
	}
	return f.commands[t].level
}

// ChangesHealth reports whether a command of type t can make an instance healthy. TypeSession counts, because a new session can
// make a session check pass.
func (t Type) ChangesHealth() bool {
	return t == TypeRegister || t == TypeDeregister || t == TypeTxn || t == TypeSession
}

// HasRevisions reports whether the lasting history keeps the changes of a command of type t.
func (t Type) HasRevisions() bool {
	return t == TypeConfig || t == TypeQuery || t == TypeACL || t == TypeDrain || t == TypeZone || t == TypeTSIG
}
