package ui

import (
	"fmt"
	"slices"
	"strings"
)

// Size limits of the traffic diagram. Omitted nodes still appear in the diagram's table.
const (
	flowTargets = 8
	flowZones   = 6  // per target
	flowLeaves  = 24 // with more leaves, the diagram shows zones but no instances
)

// Sizes in the traffic diagram, in SVG units. One unit is one pixel when the diagram is not scaled.
const (
	wideFlow, besideFlow, narrowFlow = 1020, 730, 340

	cardHeight, instanceHeight = 48, 28
	cardPadding                = 11
	headingHeight              = 28
	wholeBand                  = 64 // thickness of a band that carries 100% of the traffic
	shortestBand               = 30 // between two columns
	outlineIndent              = 22

	titleLetter, smallLetter = 8.2, 5.7 // average character widths in the UI's widest font
)

// picture is a traffic diagram laid out for rendering as SVG.
type picture struct {
	Width, Height int
	Headings      []flowCard
	Bands         []flowBand
	Cards         []flowCard
}

// flowBand is the SVG path that connects two flowCards.
type flowBand struct {
	Class, Path string
	Stroke      int
}

// flowCard is the box that represents a flowNode in the diagram. Its texts are truncated to fit.
type flowCard struct {
	X, Y, W, H           int
	Line1, Line2, Right  int // positions of the texts within the card
	Title, Value, Detail string
	Alarm                string // follows Detail, in red
	Whole                string // for the tooltip
	State                flowState
}

// pruned returns a copy of the tree at n, reduced so that it is small enough to draw.
func (n *flowNode) pruned(targets, zones int) *flowNode {
	root := n.limited(targets, "destination")
	for i, t := range root.children {
		if len(t.children) > 0 && !t.children[0].instances {
			root.children[i] = t.limited(zones, "zone")
		}
	}
	for _, t := range root.children {
		if root.leaves() > flowLeaves && t.Share == 0 {
			t.children = nil
		}
	}
	if root.leaves() > flowLeaves {
		for _, t := range root.children {
			for _, zone := range t.children {
				zone.children = nil
			}
		}
	}
	return root
}

// limited returns a copy of n with at most the given number of children. If n has more, the children with the smallest traffic
// shares are merged into one node.
func (n *flowNode) limited(most int, noun string) *flowNode {
	ranked := slices.Clone(n.children)
	slices.SortStableFunc(ranked, func(a, b *flowNode) int { return int(1e9 * (b.Share - a.Share)) })
	if len(ranked) > most {
		ranked = ranked[:most-1]
	}
	out, rest := *n, &flowNode{Title: count(len(n.children)-len(ranked), "more "+noun)}
	out.children = nil
	for _, child := range n.children {
		if slices.Contains(ranked, child) {
			out.children = append(out.children, new(*child))
		} else {
			rest.absorb(child)
		}
	}
	if rest.count != nil {
		out.children = append(out.children, rest)
	}
	return &out
}

func (n *flowNode) leaves() (sum int) {
	for _, child := range n.children {
		sum += child.leaves()
	}
	return max(1, sum)
}

// fit shortens s to the given width, where letter is the width of one character. It removes the middle, because names often differ
// at the end.
func fit(s string, width, letter float64) string {
	most, letters := max(3, int(width/letter)), []rune(s)
	if len(letters) <= most {
		return s
	}
	return string(letters[:most/2]) + "…" + string(letters[len(letters)-(most-1)/2:])
}

func (n *flowNode) card(x, y, w, h int) flowCard {
	c := flowCard{X: x, Y: y, W: w, H: h, Right: w - cardPadding, Line1: h/2 + 4, State: n.State, Value: n.Percent()}
	c.Whole = shorten(strings.TrimSpace(n.Title+" "+n.Role), shortText)
	room := float64(w - 2*cardPadding)
	if n.instances {
		if n.Share == 0 {
			c.Value = string(n.State)
		} else if n.State != flowServing {
			c.Value = string(n.State) + " " + c.Value
		}
		c.Title = fit(n.Title, room-(smallLetter+1.5)*float64(len(c.Value)+1), titleLetter-1)
		if all := n.count[n.State]; all > 1 && c.Title != n.Title {
			c.Title = text(all) + " ×"
		}
		return c
	}
	c.Line1, c.Line2 = h/2-3, h/2+14
	if n.Depth == 0 && n.Share > 0 {
		c.Value, c.State = "", "name"
	}
	left := room - titleLetter*1.15*float64(len(c.Value))
	if c.Title = fit(n.Title, left, titleLetter); c.Title != n.Title && n.Depth == 2 {
		c.Title = fit(strings.TrimPrefix(n.Title, "zone "), left, titleLetter)
	}
	var details []string // the most important first
	if n.State != flowServing && n.Depth > 0 {
		details = append(details, string(n.State))
	}
	if failing := n.count[flowFailing]; failing > 0 && n.State != flowFailing && n.Depth > 0 {
		c.Alarm = text(failing) + " failing"
		room -= smallLetter * float64(len(c.Alarm)+2)
	}
	if n.Role != "" {
		details = append(details, n.Role)
	}
	if healthy := n.count[flowServing] + n.count[flowStandby]; healthy > 0 && n.Depth > 0 {
		details = append(details, text(healthy)+" healthy")
	}
	for len(details) > 0 && (len(details) > 1 || c.Alarm != "") && float64(len(strings.Join(details, " | ")))*smallLetter > room {
		details = details[:len(details)-1]
	}
	if c.Detail = fit(strings.Join(details, " · "), room, smallLetter); c.Alarm != "" && c.Detail != "" {
		c.Detail += " · "
	}
	return c
}

func (n *flowNode) band() float64 { return n.Share * wholeBand }

func (n *flowNode) height() int {
	if n.instances {
		return max(instanceHeight, int(n.band())+8)
	}
	return max(cardHeight, int(n.band())+12)
}

// gap returns the space between the children of n.
func (n *flowNode) gap() int {
	switch {
	case n.children[0].instances:
		return 5
	case n.Depth == 0:
		return 24
	}
	return 14
}

// below returns the total height of n's descendants, which are drawn to the right of n.
func (n *flowNode) below() (sum int) {
	for i, child := range n.children {
		sum += max(child.height(), child.below()) + min(i, 1)*n.gap()
	}
	return sum
}

// drawColumns draws the tree from left to right. Each band's thickness is proportional to its traffic share.
func drawColumns(root *flowNode, width int) *picture {
	titles := []string{"Name", "Destination"}
	for _, t := range root.children {
		for _, n := range t.children {
			switch {
			case n.instances:
				titles = append(titles[:2], "Instances")
			case len(n.children) > 0:
				titles = append(titles[:2], "Availability zone", "Instances")
			case len(titles) == 2:
				titles = append(titles, "Availability zone")
			}
		}
	}
	percents := [][]int{2: {24, 34}, 3: {19, 25, 28}, 4: {15, 22, 20, 20}}[len(titles)]
	if width == wideFlow && len(titles) == 4 {
		percents = []int{15, 20, 19, 19}
	}
	p := &picture{Width: width, Height: headingHeight + max(root.height(), root.below()) + 1}
	free, gaps := width-2, len(titles)-1
	for i, part := range percents {
		p.Headings = append(p.Headings, flowCard{X: 1, W: width * part / 100, Title: titles[i]})
		free -= p.Headings[i].W
	}
	for i := gaps; i >= 0; i-- { // Long names take room from the bands, those of instances first.
		for column := &p.Headings[i]; free > gaps*shortestBand && root.cutsTitle(i, column.W); {
			column.W, free = column.W+cardPadding, free-cardPadding
		}
	}
	for i := range gaps {
		p.Headings[i+1].X = p.Headings[i].X + p.Headings[i].W + free/gaps
	}
	p.place(root, headingHeight)
	return p
}

// cutsTitle reports whether cards of the given width would shorten a title that is depth levels below n.
func (n *flowNode) cutsTitle(depth, width int) bool {
	if depth == 0 {
		return n.card(0, 0, width, cardHeight).Title != n.Title
	}
	return slices.ContainsFunc(n.children, func(child *flowNode) bool { return child.cutsTitle(depth-1, width) })
}

// place lays out n and its descendants, starting at the y coordinate top. It returns the y coordinate of the center of n's card.
func (p *picture) place(n *flowNode, top int) (middle int) {
	column, space := p.Headings[n.Depth], max(n.height(), n.below())
	middle, top = top+space/2, top+(space-n.below())/2
	p.Cards = append(p.Cards, n.card(column.X, middle-n.height()/2, column.W, n.height()))
	from := float64(middle) - n.band()/2
	for _, child := range n.children {
		child.Depth = n.Depth + 1
		thick, x0, x1 := child.band(), column.X+column.W, p.Headings[child.Depth].X
		to := float64(p.place(child, top)) - thick/2
		b := flowBand{"idle " + string(child.State), fmt.Sprintf("M%d %.1fC%d %.1[2]f %[3]d %.1[4]f %[5]d %.1[4]f", x0, from, (x0+x1)/2, to, x1), 1}
		if child.Share > 0 {
			b.Class = "band"
			b.Path += fmt.Sprintf("V%.1fC%d %.1[1]f %[2]d %.1[3]f %[4]d %.1[3]f Z", to+thick, (x0+x1)/2, from+thick, x0)
		}
		p.Bands = append(p.Bands, b)
		from, top = from+thick, top+max(child.height(), child.below())+n.gap()
	}
	return middle
}

// drawOutline draws the tree from top to bottom, for phones.
func drawOutline(root *flowNode) *picture {
	p := &picture{Width: narrowFlow, Height: 1}
	p.outline(root)
	return p
}

// outline appends n and its descendants at the bottom of p. It returns the y coordinate of the center of n's card.
func (p *picture) outline(n *flowNode) (middle int) {
	x, h := 1+n.Depth*outlineIndent, cardHeight
	if n.instances {
		h = instanceHeight
	}
	top := p.Height
	p.Cards = append(p.Cards, n.card(x, top, p.Width-x-1, h))
	p.Height += h + 6
	for _, child := range n.children {
		child.Depth = n.Depth + 1
		y := p.outline(child)
		b := flowBand{"idle " + string(child.State), fmt.Sprintf("M%d %dV%dq0 8 8 8H%d", x+outlineIndent/2, top+h, y-8, x+outlineIndent), 1}
		if child.Share > 0 {
			b.Class, b.Stroke = "pipe", 2+int(6*child.Share)
		}
		p.Bands = slices.Insert(p.Bands, 0, b) // prepend, so that longer bands are drawn beneath shorter bands
	}
	return top + h/2
}
