package configs

import "consul.internal/view"

type fullCopyFile struct {
	MemoryMB     *int `hcl:"memory_mb" doc:"memory for this agent's copies of all names, in MiB; 0 keeps only the names that were asked for; 64 if not set, or less on a small machine"`
	ClientNames  *int `hcl:"client_names" doc:"servers only: client agents get no full copy of a datacenter with more services, nodes and addresses than this; 10000 if not set"`
	ClientPushes *int `hcl:"client_pushes" doc:"servers only: client agents get no full copy if the changed names a second, times the client agents at this server, exceed this; 5000 if not set"`
}

// FullCopy sets the limits for full copies. A full copy holds all names of a datacenter, so that during an outage the agent can
// answer names that were never queried before.
type FullCopy struct {
	Bytes   int             // memory limit for this agent's full copies; 0 disables them
	Given   bool            // the configuration sets Bytes
	Clients view.FullLimits // limits on the full copies that this server sends to client agents
}

// maxFullCopyMB caps full_copy.memory_mb. At startup the agent must load its saved full copies before it answers queries.
const maxFullCopyMB = 1024

func (r *resolver) fullCopy(s *Settings) FullCopy {
	f, defaults := r.f.FullCopy, view.DefaultFullLimits()
	memory := value(f.MemoryMB)
	if memory < 0 || memory > maxFullCopyMB {
		r.errorf("full_copy.memory_mb", "full_copy.memory_mb cannot be %d: use 0 to %d", memory, maxFullCopyMB)
	}
	limit := func(key string, given *int, otherwise int) int {
		switch {
		case given == nil:
		case *given < 0:
			r.errorf(key, "%s cannot be %d. Must be greater than or equal to zero", key, *given)
		case !s.Server.Enabled:
			r.warnf(key, "%s has no effect on a client agent: set it on the servers", key)
		}
		return or(given, otherwise)
	}
	return FullCopy{Bytes: memory << 20, Given: f.MemoryMB != nil, Clients: view.FullLimits{
		Names:  limit("full_copy.client_names", f.ClientNames, defaults.Names),
		Pushes: limit("full_copy.client_pushes", f.ClientPushes, defaults.Pushes),
	}}
}
