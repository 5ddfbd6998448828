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

// graph is a picture of connections. Callers are left of their destinations, except in a cycle.
type graph struct {
	Width, Height int
	Vertices      []*vertex
	Arrows        []*arrow
}

// vertex is a service. One without a name keeps a lane free for an arrow that passes its column.
type vertex struct {
	Name, Datacenter string
	Reach            standing
	X, Y             int // of the left end of its middle line

	column int
	out    []*arrow
	left   []*vertex // its neighbours in the column before
	visit  int       // 1 while turnCycles is below it, and 2 afterwards
}

// Label returns the name, cut to the width of the box.
func (v *vertex) Label() string {
	if letters := []rune(v.Name); len(letters) > vertexLetters {
		return string(letters[:vertexLetters-1]) + "…"
	}
	return v.Name
}

// arrow is a connection.
type arrow struct {
	*connection
	Path         string
	Back         bool // it points to the left
	MarkX, MarkY int  // where its sign is

	from, to *vertex   // from left to right
	way      []*vertex // all vertices along it, with both ends
}

// Denied reports whether an intention stops the connection.
func (a *arrow) Denied() bool { return a.Verdict.Text == denied || a.Verdict.Text == partlyDenied }

// graphOf lays out connections in columns. It leaves out those of a service with itself, and returns nil if none is left.
func graphOf(rows []*connection) *graph {
	g, rows := new(graph), slices.Clone(rows)
	slices.SortFunc(rows, func(a, b *connection) int { return a.Compare(b.Link) }) // so that a failure moves nothing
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

// turnCycles reverses the arrows below v that close a cycle.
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

// columns puts each vertex right of its callers, and adds the lanes.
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

// place sorts each column by the height of its callers, which avoids most crossings, and centres it.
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

// trace sets the path of a, and puts its sign in the middle of the last curve.
func (a *arrow) trace() {
	a.Path = fmt.Sprintf("M%d %d", a.from.X+vertexWidth, a.from.Y)
	for n, v := range a.way[1:] {
		before := a.way[n]
		a.MarkX, a.MarkY = (before.X+vertexWidth+v.X)/2, (before.Y+v.Y)/2
		a.Path += fmt.Sprintf("H%dC%d %d %[2]d %[4]d %[5]d %[4]d", before.X+vertexWidth, a.MarkX, before.Y, v.Y, v.X)
	}
}
