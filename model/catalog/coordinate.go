package catalog

import (
	"math"
	"slices"

	"consul.internal/internal/fault"
)

// Coordinate is a position in the network. The distance between two coordinates is the
// estimated round-trip time (Vivaldi: Dabek, Cox, Kaashoek, Morris, SIGCOMM 2004). All values
// are in seconds except Error, which has no unit.
type Coordinate struct {
	Vec        []float64
	Error      float64
	Adjustment float64
	Height     float64
}

// CoordinateDims is the number of dimensions in the gossip pools' coordinates. Coordinates of
// different dimensionality cannot be compared.
const CoordinateDims = 8

// NodeCoordinate is the coordinate of a node. Only coordinates of the same segment can be
// compared.
type NodeCoordinate struct {
	Node    string
	Segment string
	Coord   *Coordinate
}

// Validate returns an error if the coordinate cannot be compared with others.
func (c *Coordinate) Validate() error {
	switch {
	case c == nil:
		return fault.Newf(fault.Invalid, "Must provide coordinate: the update of a network coordinate has no Coord")
	case slices.ContainsFunc(append(slices.Clone(c.Vec), c.Error, c.Adjustment, c.Height), notFinite):
		return fault.Newf(fault.Invalid, "invalid coordinate: Vec, Error, Adjustment and Height must be finite numbers")
	case len(c.Vec) != CoordinateDims:
		return fault.Newf(fault.Invalid, "incompatible coordinate: Vec has %d dimensions and must have %d", len(c.Vec), CoordinateDims)
	}
	return nil
}

func notFinite(f float64) bool { return math.IsNaN(f) || math.IsInf(f, 0) }

// Distance returns the estimated round-trip time in seconds, or +Inf if the coordinates cannot
// be compared. It is never NaN for valid coordinates.
func (c *Coordinate) Distance(o *Coordinate) float64 {
	if c == nil || o == nil || len(c.Vec) != len(o.Vec) {
		return math.Inf(1)
	}
	squares := 0.0
	for i := range c.Vec {
		d := c.Vec[i] - o.Vec[i]
		squares += d * d
	}
	raw := math.Sqrt(squares) + c.Height + o.Height
	// Ignore adjustments that would make the distance zero or negative.
	if adjusted := raw + c.Adjustment + o.Adjustment; adjusted > 0 {
		return adjusted
	}
	return raw
}

// Same reports whether two coordinates are equal.
func (c *Coordinate) Same(o *Coordinate) bool {
	return c.Error == o.Error && c.Adjustment == o.Adjustment && c.Height == o.Height && slices.Equal(c.Vec, o.Vec)
}

// Shift returns the number of seconds by which a move from c to o changes the distance to any other node, at most.
func (c *Coordinate) Shift(o *Coordinate) float64 {
	flat := (&Coordinate{Vec: c.Vec}).Distance(&Coordinate{Vec: o.Vec})
	return flat + math.Abs(o.Height-c.Height) + math.Abs(o.Adjustment-c.Adjustment)
}
