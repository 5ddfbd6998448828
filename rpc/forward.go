package rpc

// Where says which datacenter performs an operation.
type Where uint8

const (
	// InTarget means the datacenter that the request names.
	InTarget Where = iota
	// InPrimary means the primary datacenter, to which a secondary forwards the request. The request embeds ForwardFlag.
	InPrimary
	// ByHandler is like InPrimary, but the handler forwards the request itself. The handler can thus write a local token without
	// forwarding, or add to the reply.
	ByHandler
)

// ForwardFlag is embedded in each request that a secondary datacenter may forward to its primary.
type ForwardFlag struct {
	Forwarded bool // a secondary datacenter has already forwarded the request
}

// Forwardable is a request that embeds Target and ForwardFlag.
type Forwardable interface {
	target() *Target
	forwarding() *ForwardFlag
}

func (t *Target) target() *Target               { return t }
func (f *ForwardFlag) forwarding() *ForwardFlag { return f }

// Readdress addresses a request to the primary datacenter. It returns the request's token, and whether it was forwarded before.
func Readdress(in Forwardable, primary string) (token string, again bool) {
	t, f := in.target(), in.forwarding()
	again = f.Forwarded
	t.Datacenter, f.Forwarded = primary, true
	return t.Token, again
}
