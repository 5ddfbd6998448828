package ui

import (
	"cmp"
	"fmt"
	"slices"
)

// Sizes in the graph of connections, in pixels.
const (
	vertexWidth, vertexHeight = 168, 44
	columnStep, rowGap        = 252, 14
	graphMargin               = 8
	vertexLetters             = 19
)

// graph is the diagram of mesh connections. Callers are drawn to the left of their destinations, except in a cycle.
type graph struct {
	Width, Height int
	Vertices      []*vertex
	Arrows        []*arrow
}

// vertex is a service in the graph. A vertex without a name is a placeholder that reserves space for an arrow crossing the column.
type vertex struct {
	Name, Datacenter string
	Reach            statusLabel
	X, Y             int // midpoint of the box's left edge

	column int
	out    []*arrow
	left   []*vertex // connected vertices in the previous column
	visit  int       // depth-first search state in turnCycles: 1 in progress, 2 done
}

// Label returns the name, cut to the width of the box.
func (v *vertex) Label() string {
	if letters := []rune(v.Name); len(letters) > vertexLetters {
		return string(letters[:vertexLetters-1]) + "…"
	}
	return v.Name
}

// arrow is a connection as drawn in the graph.
type arrow struct {
	*connection
	Path         string
	Back         bool // the arrow points to the left
	MarkX, MarkY int  // position of the arrow's status icon

	from, to *vertex   // the left and the right end, whichever way the arrow points
	way      []*vertex // all vertices on the arrow's path, including both ends
}

// Denied reports whether an intention stops the connection.
func (a *arrow) Denied() bool { return a.Verdict.Text == denied || a.Verdict.Text == partlyDenied }

// graphOf lays out connections in columns. It omits connections from a service to itself, and returns nil if no others remain.
func graphOf(rows []*connection) *graph {
	g, rows := new(graph), slices.Clone(rows)
	// Sort by name, so that the layout does not change when a connection fails.
	slices.SortFunc(rows, func(a, b *connection) int { return a.Compare(b.Link) })
	vertexOf := func(name, dc string) *vertex {
		name = cmp.Or(name, "(unknown)")
		at := slices.IndexFunc(g.Vertices, func(v *vertex) bool { return v.Name == name && v.Datacenter == dc })
		if at < 0 {
			at, g.Vertices = len(g.Vertices), append(g.Vertices, &vertex{Name: name, Datacenter: dc})
		}
		return g.Vertices[at]
	}
	for _, row := range rows {
		if row.Source != row.Destination || row.Datacenter != "" {
			a := &arrow{connection: row, from: vertexOf(row.Source, ""), to: vertexOf(row.Destination, row.Datacenter)}
			a.from.out, a.to.Reach, g.Arrows = append(a.from.out, a), row.Reach, append(g.Arrows, a)
		}
	}
	if g.Arrows == nil {
		return nil
	}
	g.place(g.columns())
	for _, a := range g.Arrows {
		a.trace()
	}
	return g
}

// turnCycles searches depth-first from v and reverses each arrow that closes a cycle.
func (v *vertex) turnCycles() {
	v.visit = 1
	for _, a := range v.out {
		switch a.to.visit {
		case 0:
			a.to.turnCycles()
		case 1:
			a.from, a.to, a.Back = a.to, a.from, true
		}
	}
	v.visit = 2
}

// columns assigns each vertex to a column to the right of its callers. It adds a placeholder vertex wherever an arrow crosses a
// column.
func (g *graph) columns() (columns [][]*vertex) {
	for _, v := range g.Vertices {
		if v.visit == 0 {
			v.turnCycles()
		}
	}
	for range g.Vertices {
		for _, a := range g.Arrows {
			a.to.column = max(a.to.column, a.from.column+1)
		}
	}
	all := slices.Clone(g.Vertices)
	for _, a := range g.Arrows {
		a.way = []*vertex{a.from}
		for column := a.from.column + 1; column <= a.to.column; column++ {
			next := a.to
			if column < a.to.column {
				next = &vertex{column: column}
				all = append(all, next)
			}
			next.left, a.way = append(next.left, a.way[len(a.way)-1]), append(a.way, next)
		}
	}
	for _, v := range all {
		for len(columns) <= v.column {
			columns = append(columns, nil)
		}
		columns[v.column] = append(columns[v.column], v)
	}
	return columns
}

// place assigns coordinates to the vertices and centers each column. Within a column, vertices are sorted by the average y
// coordinate of their callers, which avoids most crossings.
func (g *graph) place(columns [][]*vertex) {
	tall := func(v *vertex) int {
		if v.Name == "" {
			return rowGap
		}
		return vertexHeight + rowGap
	}
	heights := make([]int, len(columns))
	for n, column := range columns {
		for _, v := range column {
			heights[n] += tall(v)
		}
	}
	g.Width, g.Height = (len(columns)-1)*columnStep+vertexWidth+2*graphMargin, slices.Max(heights)
	for n, column := range columns {
		for _, v := range column {
			for _, caller := range v.left {
				v.Y += caller.Y / len(v.left)
			}
		}
		slices.SortStableFunc(column, func(a, b *vertex) int { return a.Y - b.Y })
		top := (g.Height - heights[n]) / 2
		for _, v := range column {
			v.X, v.Y, top = graphMargin+n*columnStep, top+tall(v)/2, top+tall(v)
		}
	}
}

// trace computes the arrow's SVG path, and puts its status icon in the middle of the last curve.
func (a *arrow) trace() {
	a.Path = fmt.Sprintf("M%d %d", a.from.X+vertexWidth, a.from.Y)
	for n, v := range a.way[1:] {
		before := a.way[n]
		a.MarkX, a.MarkY = (before.X+vertexWidth+v.X)/2, (before.Y+v.Y)/2
		a.Path += fmt.Sprintf("H%dC%d %d %[2]d %[4]d %[5]d %[4]d", before.X+vertexWidth, a.MarkX, before.Y, v.Y, v.X)
	}
}
