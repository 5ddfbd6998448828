package catalog

// DrainPreview says what a drain does to the services of its datacenter, together with the active drains.
type DrainPreview struct {
	Datacenter string
	Affected   int // services that lose a healthy instance
	Nowhere    int // those of them whose outcome is DrainNowhere
	Unknown    int // those of them whose outcome is DrainUnknown
	// Services lists the affected services that the token may read, the worst first. Its length is limited.
	Services []DrainEffect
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

// Values of DrainEffect.Outcome.
const (
	DrainStays   DrainOutcome = "stays"   // to the instances that the service keeps
	DrainPartly  DrainOutcome = "partly"  // in part to the instances that the service keeps, and in part as for DrainMoves
	DrainMoves   DrainOutcome = "moves"   // to a failover target, or to another leg of a split
	DrainNowhere DrainOutcome = "nowhere" // to the drained instances, because there are no others
	DrainUnknown DrainOutcome = "unknown" // a target could not be looked up
)
