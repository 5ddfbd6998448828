package catalog

// DrainPreview describes how a drain, combined with the active drains, would affect the datacenter's services.
type DrainPreview struct {
	Datacenter string
	Affected   int // services that lose a healthy instance
	Nowhere    int // affected services with the outcome DrainNowhere
	Unknown    int // affected services with the outcome DrainUnknown
	// Services lists the affected services that the token may read, worst outcome first. The list may be truncated.
	Services []DrainEffect
	// Stranded counts the tags, subsets, records and prepared queries whose instances would all be drained. StrandedNames lists
	// those that the token may read, and may be truncated.
	Stranded      int      `json:",omitempty"`
	StrandedNames []string `json:",omitempty"`
}

// DrainEffect is what a drain does to one service.
type DrainEffect struct {
	Service string
	Keeps   int // healthy instances that no drain covers
	Loses   int // healthy instances that this drain covers
	Outcome DrainOutcome
	MovesTo []string `json:",omitempty"` // for DrainMoves and DrainPartly, such as "web in dc2"
}

// DrainOutcome says where the traffic of a drained service goes.
type DrainOutcome string

const (
	DrainStays   DrainOutcome = "stays"   // traffic goes to the service's remaining instances
	DrainPartly  DrainOutcome = "partly"  // some traffic stays, and the rest moves as for DrainMoves
	DrainMoves   DrainOutcome = "moves"   // traffic goes to a failover target or to another part of a split
	DrainNowhere DrainOutcome = "nowhere" // traffic still goes to the drained instances, because no others exist
	DrainUnknown DrainOutcome = "unknown" // a target could not be looked up
)
