package configentry

import "consul.internal/internal/fault"

// Refusal is a validation error whose message reveals details of services' config entries. It lists those services, because the
// request's token may not be allowed to read all of them.
type Refusal struct {
	Services []string // the services that the message mentions
	err      error
}

func (r *Refusal) Error() string { return r.err.Error() }

// Unwrap returns an error of the kind fault.Invalid.
func (r *Refusal) Unwrap() error { return r.err }

// refuse returns a Refusal whose text names the given services.
func refuse(services []string, format string, args ...any) error {
	return &Refusal{services, fault.Newf(fault.Invalid, format, args...)}
}
