// Package programs makes random applications with their input, and knows the results that they have
// in live processing. Workers, the test kits and the modules that Python derives are held to them.
//
// A program has three functions and two topics. Each message is the number of an act, which says what
// its address does. Each record and each timer has a slot of time to itself, and an act sends one
// message at most. So only one order is right.
package programs

import (
	"fmt"
	"math/rand/v2"
	"time"
)

const (
	// Slot is the time between two events.
	Slot = 4 * time.Second
	// Lifetime is that of the state kept. It ends halfway between two slots.
	Lifetime = 5 * Slot / 2
	// PageSize is how many entries one page takes out of the map.
	PageSize = 2
	// Shapes is the number of modules. Programs whose seeds differ by a multiple of it have the same
	// kind and module, and can share an application.
	Shapes = 32

	functions   = 3
	recordSlots = 24
	deepest     = 4 // how many acts may follow from a record, one after the other
)

// Kind says where the messages of a program go.
type Kind string

// The kinds of programs.
const (
	// OneWay sends to later functions, and to the sender's own address.
	OneWay Kind = "one-way"
	// FalseCycle sends likewise, but its module declares a cycle.
	FalseCycle Kind = "false-cycle"
	// Requests also lets the first function ask the others, with a deadline in the next slot.
	Requests Kind = "requests"
	// AnyWay sends anywhere, and its module may lack the ways.
	AnyWay Kind = "any-way"
)

// An Address has the number of a function, and an id that begins with the program's seed.
type Address struct {
	Function int    `json:"function"`
	ID       string `json:"id"`
}

// String returns the key of the address's results, such as f0/17-a.
func (a Address) String() string { return fmt.Sprintf("f%d/%s", a.Function, a.ID) }

// An Act is what an address does with one message. It publishes a result, and then does what the
// fields say, in their order.
type Act struct {
	At   Address `json:"at"`
	Slot int     `json:"slot"` // in live processing

	// Page takes the first entries out of the map. After a full page, the address sends the same act
	// to itself. Such an act does nothing else.
	Page   bool   `json:"page,omitempty"`
	Forget bool   `json:"forget,omitempty"`
	Write  bool   `json:"write,omitempty"` // sets the state kept to the act's number
	Put    bool   `json:"put,omitempty"`   // puts the act's number into the map, as a text key
	Token  string `json:"token,omitempty"` // is cancelled, and then names the timer
	Timer  int    `json:"timer,omitempty"` // the act that the address sends with a delay
	Delay  int    `json:"delay,omitempty"` // in slots
	Next   int    `json:"next,omitempty"`  // the act that it sends at once
	Reply  bool   `json:"reply,omitempty"` // Next goes to the sender of this act
}

// A Topic has the numbers of its functions. A target ignores the acts of other addresses.
type Topic struct {
	Targets []int `json:"targets"`
	Reaches []int `json:"reaches"`
}

// A Program is an application with its input.
type Program struct {
	Seed   uint64  `json:"seed"`
	Kind   Kind    `json:"kind"`
	Topics []Topic `json:"topics"`
	// Acts has nothing at index 0, so that the number 0 means no act.
	Acts []Act `json:"acts"`
	// Records are acts in the order of their slots. Each is in the topic with its function's number.
	Records []int `json:"records"`
	// Slots is the first slot behind all records and timers.
	Slots int `json:"slots"`
	// Results are those of live processing.
	Results Results `json:"results"`

	Extras Extras `json:"-"`
}

// Extras are what only the functions of this package can do, and not those of the test kits.
type Extras struct {
	// OtherTimers lets some timers go to other addresses. Nothing cancels those.
	OtherTimers bool
	// KeptInMap makes the state kept an entry of a map.
	KeptInMap bool
}

// Results has the results of each address in their order. A result is ACT:KEPT, with the state that
// the act has found. That of a page is ACT:KEPT:KEY,KEY.
type Results map[string][]string

type generator struct {
	*Program
	rng   *rand.Rand
	taken map[int]bool // the slots of timers
}

// New returns the program of a seed.
func New(seed uint64) *Program { return NewWith(seed, Extras{}) }

// NewWith is New for a program with extras.
func NewWith(seed uint64, extras Extras) *Program {
	p := &Program{Seed: seed, Acts: []Act{{}}, Results: Results{}, Extras: extras}
	p.Kind, p.Topics = shapeOf(int(seed % Shapes))
	g := generator{p, rand.New(rand.NewPCG(seed, 0)), map[int]bool{}}
	for slot := range recordSlots {
		if !g.taken[slot] {
			number := g.add(g.address(g.rng.IntN(3)/2), slot, deepest)
			p.Records = append(p.Records, number)
		}
	}
	for _, a := range p.Acts {
		if next := &p.Acts[a.Next]; next.Next != 0 {
			next.Reply = p.Acts[next.Next].At == a.At
		}
	}
	for _, s := range p.live() {
		key := p.Acts[s.act].At.String()
		p.Results[key] = append(p.Results[key], s.result)
	}
	return p
}

func shapeOf(shape int) (Kind, []Topic) {
	kind, variant := []Kind{OneWay, FalseCycle, Requests, AnyWay}[shape%4], shape/4%4
	forward, toOwnIDs, back := []int{1, 2}, []int{0, 1, 2}, []int{1, 2, 0}
	choices := map[Kind][][]int{OneWay: {forward}, FalseCycle: {toOwnIDs, back}, Requests: {back}, AnyWay: {back, forward, toOwnIDs, {}}}[kind]
	second := Topic{Targets: []int{1}, Reaches: []int{2}}
	if (shape/16+shape/4)%2 == 1 {
		second.Targets = []int{1, 2}
	}
	return kind, []Topic{{Targets: []int{0}, Reaches: choices[variant%len(choices)]}, second}
}

func (g generator) oneIn(n int) bool { return g.rng.IntN(n) == 0 }

func (g generator) address(function int) Address {
	return Address{function, fmt.Sprintf("%d-%c", g.Seed, 'a'+g.rng.Int32N(2))}
}

func (g generator) keep(a Act) int {
	g.Acts, g.Slots = append(g.Acts, a), max(g.Slots, a.Slot+1)
	return len(g.Acts) - 1
}

// add makes an act, and those that it leads to.
func (g generator) add(at Address, slot, depth int) int {
	if g.oneIn(8) {
		return g.keep(Act{At: at, Slot: slot, Page: true})
	}
	a := Act{At: at, Slot: slot, Forget: g.oneIn(20), Write: g.oneIn(3), Put: g.oneIn(2)}
	if g.oneIn(3) {
		a.Token = fmt.Sprint("of-f", at.Function) // all functions of an id share its tokens
	}
	if depth == 0 {
		return g.keep(a)
	}
	asks, delay := g.Kind == Requests && at.Function == 0 && !g.taken[slot+1] && !g.oneIn(3), 1
	if !asks {
		delay += g.rng.IntN(4)
	}
	if !g.taken[slot+delay] && (asks || g.oneIn(3)) {
		g.taken[slot+delay] = true
		to := at
		if g.Extras.OtherTimers && !asks && g.oneIn(2) {
			to = g.receiver(at)
		}
		a.Timer, a.Delay = g.add(to, slot+delay, depth-1), delay
	}
	switch way := g.rng.IntN(4); {
	case asks:
		a.Next = g.addRequests(at, slot)
	case way == 0:
		a.Next = g.add(at, slot, depth-1)
	case way < 3 && (g.Kind == AnyWay || at.Function < functions-1):
		a.Next = g.add(g.receiver(at), slot, depth-1)
	}
	return g.keep(a)
}

// receiver returns an address to which the kind of the program lets another one send, or else that one.
func (g generator) receiver(from Address) Address {
	switch {
	case g.Kind == AnyWay:
		return g.address(g.rng.IntN(functions))
	case from.Function < functions-1:
		return g.address(from.Function + 1 + g.rng.IntN(functions-1-from.Function))
	}
	return from
}

// timesOther reports whether the timer of an act goes to another address.
func (p *Program) timesOther(a Act) bool { return a.Timer != 0 && p.Acts[a.Timer].At != a.At }

// addRequests makes up to three requests, of which each follows the reply to the one before.
func (g generator) addRequests(asker Address, slot int) (first int) {
	for range 1 + g.rng.IntN(3) {
		reply := g.keep(Act{At: asker, Slot: slot, Write: true, Next: first})
		first = g.keep(Act{At: g.address(1 + g.rng.IntN(2)), Slot: slot, Next: reply})
	}
	return first
}
