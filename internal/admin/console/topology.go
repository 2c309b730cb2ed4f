package console

import (
	"fmt"
	"image"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// topology is the application as a drawing: first the topics, then the functions, and last the topics and services that they send to.
type topology struct {
	Bounds image.Rectangle // of all that is drawn
	Nodes  []*node
	Arrows []arrow
}

// node is a topic, a function, a service, or another egress whose output is delivered after the commit.
type node struct {
	Name, Path string
	Function   bool
	Service    bool
	Failing    bool
	X, Y       int
	in         []*node
	slot       slot
}

type arrow struct {
	Path   string // of an SVG
	X, Y   int    // of its label
	Rate   string // messages per second; empty: none at the moment
	Title  string
	Moving bool
}

// mostNodes bounds the drawing. With more nobody finds anything in it.
const mostNodes = 60

// mostSorted bounds the arrows whose labels are kept apart, because that takes time with the square of their number.
const mostSorted = 100

func (r *request) topology(functions []control.Function) (*topology, error) {
	var list adminapi.FlowList
	if err := r.get("/flows", nil, &list); err != nil {
		return nil, err
	}
	services, err := r.services()
	return newTopology(list.Flows, functions, services), err
}

func newTopology(flows []history.Flow, functions []control.Function, services []adminapi.WorkerHTTPEgress) *topology {
	t := &topology{}
	nodes := map[string]*node{}
	of := func(name string) *node {
		if nodes[name] == nil {
			nodes[name] = &node{Name: name}
			t.Nodes = append(t.Nodes, nodes[name])
		}
		return nodes[name]
	}
	for _, f := range flows {
		from, to := of(f.From), of(f.To)
		from.Function = strings.Contains(f.From, "/") // the name of an egress has a slash too, but an egress sends nothing
		if from != to {
			to.in = append(to.in, from)
		}
	}
	for i := range functions {
		if n := nodes[functions[i].Function]; n != nil {
			n.Function, n.Failing = true, functions[i].FailingAddresses > 0
		}
	}
	for i := range services {
		if e, n := &services[i], nodes[services[i].Egress]; n != nil && !n.Function {
			n.Service, n.Path, n.Failing = true, servicePath(n.Name), n.Failing || e.Down != nil || len(e.Troubles) > 0
		}
	}
	if len(t.Nodes) == 0 || len(t.Nodes) > mostNodes {
		return nil
	}
	edges := make([]edge, len(flows))
	for i, f := range flows {
		edges[i] = edge{from: nodes[f.From], to: nodes[f.To]}
	}
	l := newLayout(t.Nodes, edges)
	for _, n := range t.Nodes {
		box := l.box(n)
		n.X, n.Y, t.Bounds = box.Min.X, box.Min.Y, t.Bounds.Union(box)
		if n.Function {
			n.Path = functionPath(n.Name)
		}
	}
	var taken []image.Rectangle
	for _, n := range t.Nodes {
		taken = append(taken, l.box(n))
	}
	for i, f := range flows {
		c := l.spline(edges[i])
		if len(flows) <= mostSorted {
			c.moveLabelOff(taken)
			taken = append(taken, labelAt(c.label))
		}
		t.Arrows, t.Bounds = append(t.Arrows, newArrow(f, c)), t.Bounds.Union(c.bounds())
	}
	return t
}

func newArrow(f history.Flow, c spline) arrow {
	a := arrow{
		Path: c.path(), X: c.label.X, Y: c.label.Y, Moving: f.PerSecond > 0,
		Title: fmt.Sprintf("%s to %s: %s messages per second", f.From, f.To, rounded(f.PerSecond)),
	}
	if a.Moving {
		a.Rate = rounded(f.PerSecond) + "/s"
	}
	return a
}
