package console

import (
	"fmt"
	"image"
	"slices"
	"strings"
)

// The drawing has layers of boxes. An arrow bends only in the gaps between layers, and crosses a
// layer in a slot of its own, so that it never passes behind a box. Positions are counted along
// the flow and across it, because a long flow is drawn from the top down.

const (
	nodeWidth, nodeHeight = 200, 40

	// widestRightward is the width up to which the layers are columns. The page shrinks such a
	// drawing to a laptop's screen, where its names are still readable.
	widestRightward = 1450

	labelWidth, labelHeight = 56, 16

	// tip is the room between the end of an arrow and its box.
	tip = 2
)

// direction has the measures of a drawing.
type direction struct {
	isDown              bool
	boxAlong, boxAcross int
	gapAlong, gapAcross int
	labelAcross         int // how far the middle of a label lies beside its arrow
}

var (
	rightward = direction{boxAlong: nodeWidth, boxAcross: nodeHeight, gapAlong: 110, gapAcross: 34, labelAcross: 10}
	downward  = direction{isDown: true, boxAlong: nodeHeight, boxAcross: nodeWidth, gapAlong: 60, gapAcross: 84, labelAcross: 30}
)

// slot is a place in a layer, for a box or for the arrows that cross the layer on their way to one box.
type slot struct {
	layer  int
	isBox  bool
	across int     // of its middle
	before []*slot // its neighbours in the previous layer
	first  *slot   // the box whose arrow was the first to cross here, and may have its label here
}

type edge struct{ from, to *node }

type crossing struct {
	layer int
	to    *node
}

type layout struct {
	direction
	layers    [][]*slot
	crossings map[crossing]*slot
}

func newLayout(nodes []*node, edges []edge) *layout {
	l := &layout{direction: rightward, layers: make([][]*slot, assignLayers(nodes, edges)), crossings: map[crossing]*slot{}}
	for _, n := range nodes {
		n.slot.isBox = true
		l.layers[n.slot.layer] = append(l.layers[n.slot.layer], &n.slot)
	}
	for _, each := range edges {
		l.addSlots(each)
	}
	width := len(l.layers)*(rightward.boxAlong+rightward.gapAlong) - rightward.gapAlong
	if width > widestRightward && !slices.ContainsFunc(l.layers, func(layer []*slot) bool { return downward.breadth(layer) >= width }) {
		l.direction = downward
	}
	for _, layer := range l.layers {
		slices.SortStableFunc(layer, func(a, b *slot) int { return a.pull() - b.pull() })
		offset := -l.breadth(layer) / 2
		for _, s := range layer {
			s.across = offset + l.size(s)/2
			offset += l.size(s) + l.gapAcross
		}
	}
	return l
}

// assignLayers puts each node one layer behind the first that sends to it, and what only receives
// and is no function into the last layer. It returns the number of layers.
func assignLayers(nodes []*node, edges []edge) int {
	last := 0
	for range nodes { // a way has at most as many steps as there are nodes
		for _, n := range nodes {
			if layer, known := behind(n); known && n.slot.layer == 0 {
				n.slot.layer, last = layer, max(last, layer)
			}
		}
	}
	for _, n := range nodes {
		if !n.Function && !slices.ContainsFunc(edges, func(each edge) bool { return each.from == n }) {
			n.slot.layer = last
		}
	}
	return last + 1
}

// behind is the layer behind the nearest one that sends to a node, if that is known. What nothing sends to stays in the first.
func behind(n *node) (layer int, known bool) {
	for _, from := range n.in {
		if (from.slot.layer > 0 || len(from.in) == 0) && (!known || from.slot.layer+1 < layer) {
			layer, known = from.slot.layer+1, true
		}
	}
	return layer, known
}

// addSlots gives an edge a slot in each layer that it crosses.
func (l *layout) addSlots(e edge) {
	first, last := e.from.slot.layer, e.to.slot.layer
	for layer := min(first, last) + 1; layer < max(first, last); layer++ {
		if key := (crossing{layer, e.to}); l.crossings[key] == nil {
			l.crossings[key] = &slot{layer: layer, first: &e.from.slot}
			l.layers[layer] = append(l.layers[layer], l.crossings[key])
		}
	}
	slots := l.slotsOf(e)
	for i, s := range slots[1:] {
		s.before = append(s.before, slots[i])
	}
}

// slotsOf returns the slots of an edge by their layers, whichever way it points. An edge within a layer has only one.
func (l *layout) slotsOf(e edge) []*slot {
	first, last := &e.from.slot, &e.to.slot
	if first.layer == last.layer {
		return []*slot{first}
	}
	if first.layer > last.layer {
		first, last = last, first
	}
	slots := []*slot{first}
	for layer := first.layer + 1; layer < last.layer; layer++ {
		slots = append(slots, l.crossings[crossing{layer, e.to}])
	}
	return append(slots, last)
}

// pull is the average position of a slot's neighbours. Few arrows cross if a layer is sorted by it.
func (s *slot) pull() int {
	sum := 0
	for _, each := range s.before {
		sum += each.across
	}
	return sum / max(len(s.before), 1)
}

func (d direction) size(s *slot) int {
	if s.isBox {
		return d.boxAcross
	}
	return 0
}

func (d direction) breadth(layer []*slot) int {
	sum := -d.gapAcross
	for _, s := range layer {
		sum += d.size(s) + d.gapAcross
	}
	return sum
}

func (d direction) point(along, across int) image.Point {
	if d.isDown {
		return image.Pt(across, along)
	}
	return image.Pt(along, across)
}

// start and end are where the layer of a slot begins and ends along the flow.
func (d direction) start(s *slot) int { return s.layer * (d.boxAlong + d.gapAlong) }
func (d direction) end(s *slot) int   { return d.start(s) + d.boxAlong }

func (d direction) box(n *node) image.Rectangle {
	s := &n.slot
	return image.Rectangle{Min: d.point(d.start(s), s.across-d.boxAcross/2), Max: d.point(d.end(s), s.across+d.boxAcross/2)}
}

// spline is a chain of cubic Bézier curves: a first point, and three more for each piece.
type spline struct {
	points []image.Point
	label  image.Point // its middle
}

func (l *layout) spline(e edge) spline {
	switch from, to := &e.from.slot, &e.to.slot; {
	case from == to:
		return l.loop(from)
	case from.layer == to.layer:
		return l.arc(from, to)
	default:
		return l.throughLayers(l.slotsOf(e), from.layer > to.layer)
	}
}

// loop lies beside its box, within the layer.
func (d direction) loop(s *slot) spline {
	const length, height = 28, 24
	along, side := d.end(s)-6, s.across-d.boxAcross/2
	c := spline{
		points: []image.Point{d.point(along, side), d.point(along, side-height), d.point(along-length, side-height), d.point(along-length, side-tip)},
		label:  d.point(along-length-labelWidth/2, side-d.labelAcross),
	}
	if d.isDown {
		c.label = d.point(along-length/2, side-height-labelWidth/2)
	}
	return c
}

// arc joins two boxes of a layer. The two directions take the gaps on different sides of the layer.
func (d direction) arc(from, to *slot) spline {
	side, outward := d.end(from), 1
	if to.across < from.across {
		side, outward = d.start(from), -1
	}
	first, last, bend := from.across+outward*d.boxAcross/3, to.across-outward*d.boxAcross/3, side+outward*d.gapAlong/2
	return spline{
		points: []image.Point{d.point(side, first), d.point(bend, first), d.point(bend, last), d.point(side+outward*tip, last)},
		label:  d.point(side+outward*d.gapAlong*3/8, (first+last)/2),
	}
}

// throughLayers joins slots of consecutive layers. An arrow back meets its boxes off their middles,
// so that a request and its reply are two lines.
func (d direction) throughLayers(slots []*slot, isBack bool) spline {
	leave, enter, ahead, aside := d.end, d.start, 1, 0
	if isBack {
		slices.Reverse(slots)
		leave, enter, ahead, aside = d.start, d.end, -1, d.boxAcross/4
	}
	across := func(s *slot) int { return s.across + min(aside, d.size(s)) }
	from, next := slots[0], slots[1]
	c := spline{
		points: []image.Point{d.point(leave(from), across(from))},
		label:  d.point((leave(from)+enter(next))/2, (across(from)+across(next))/2-ahead*d.labelAcross),
	}
	if next.first == from { // The gap behind a busy box has too little room for all its labels.
		c.label = d.point(d.start(next)+d.boxAlong/2, next.across-d.labelAcross)
	}
	for i, s := range slots[1:] {
		bend, at := (leave(slots[i])+enter(s))/2, across(s)
		entry := d.point(enter(s)-ahead*tip, at)
		c.points = append(c.points, d.point(bend, across(slots[i])), d.point(bend, at), entry)
		if !s.isBox {
			exit := d.point(leave(s), at)
			c.points = append(c.points, entry, exit, exit)
		}
	}
	return c
}

// path returns the curve as the data of an SVG path.
func (c spline) path() string {
	var path strings.Builder
	fmt.Fprintf(&path, "M%d %dC", c.points[0].X, c.points[0].Y)
	for _, p := range c.points[1:] {
		fmt.Fprintf(&path, " %d %d", p.X, p.Y)
	}
	return path.String()
}

func labelAt(middle image.Point) image.Rectangle {
	half := image.Pt(labelWidth/2, labelHeight/2)
	return image.Rectangle{Min: middle.Sub(half), Max: middle.Add(half)}
}

// moveLabelOff moves a label that would cover a box or another label to the nearest free place on its curve, or else beside it.
func (c *spline) moveLabelOff(taken []image.Rectangle) {
	isFree := func(p image.Point) bool { return !slices.ContainsFunc(taken, labelAt(p).Overlaps) }
	if isFree(c.label) {
		return
	}
	places := c.samples()
	distance := func(p image.Point) int { d := p.Sub(c.label); return d.X*d.X + d.Y*d.Y }
	slices.SortStableFunc(places, func(a, b image.Point) int { return distance(a) - distance(b) })
	for aside := 0; aside <= labelWidth; aside += labelHeight / 2 {
		for _, place := range places {
			near := []image.Point{{place.X, place.Y - aside}, {place.X, place.Y + aside}, {place.X - aside, place.Y}, {place.X + aside, place.Y}}
			if i := slices.IndexFunc(near, isFree); i >= 0 {
				c.label = near[i]
				return
			}
		}
	}
}

// samples returns points on the curve.
func (c *spline) samples() (all []image.Point) {
	const steps = 16
	for piece := c.points; len(piece) > 3; piece = piece[3:] {
		for i := 1; i < steps; i++ {
			j := steps - i
			p := piece[0].Mul(j * j * j).Add(piece[1].Mul(3 * j * j * i)).Add(piece[2].Mul(3 * j * i * i)).Add(piece[3].Mul(i * i * i))
			all = append(all, p.Div(steps*steps*steps))
		}
	}
	return all
}

// bounds includes the label even while there is no rate, so that the drawing does not move with the traffic.
func (c spline) bounds() image.Rectangle {
	all := labelAt(c.label)
	for _, p := range c.points {
		all = all.Union(image.Rectangle{Min: p, Max: p.Add(image.Pt(1, 1))})
	}
	return all
}
