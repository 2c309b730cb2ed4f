package runs_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"

	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
)

// This file has the random programs. The same program runs on the engine and on the model.

type (
	// A Seed starts a run, and decides what its program is.
	Seed struct {
		Number uint32 `json:"number"`
		Height int    `json:"height"` // how many generations of children may follow
		Lap    int    `json:"lap"`    // how often the run has restarted
		Memory uint32 `json:"memory"`
	}
	// An Order is a request to the bank, such as "pay 3.1".
	Order struct {
		Text string `json:"text"`
	}
	// A Letter is a signal.
	Letter struct {
		Text string `json:"text"`
	}
)

// A machine is what a program can do in one Context. A handle is a Future.
type machine interface {
	step(text string) handle
	call(text string) handle
	child(id string, seed Seed) handle
	after(d time.Duration) handle
	next() handle
	send(text string) error
	publish(text string) error

	get(h handle) (string, error)
	first(handles ...handle) (int, error)
	all(handles ...handle) ([]string, error)

	withTimeout(d time.Duration) (machine, func())
	withoutCancel() machine
	undo(ofCall bool, compensate func(machine) error)
	restart(seed Seed) error
}

type handle any

var (
	errDeclined = workflow.NewError("Declined", "declined")
	errPlain    = errors.New("failed")
)

// identityOf returns all that code can find out about an error, apart from its text.
func identityOf(err error) error {
	for _, known := range []error{nil, workflow.ErrCancelled, workflow.ErrTimeout, errDeclined} {
		if errors.Is(err, known) {
			return known
		}
	}
	return errPlain
}

// A program draws each statement from a number, so it needs no tree. A path names a statement.
type program struct {
	Seed
	id       string
	version  int
	futures  []handle
	hasChild bool
	// statements counts the simple ones. Nested loops would make a few programs take most of the test's time.
	statements int
}

func checksum(values ...any) uint32 { return crc32.ChecksumIEEE(fmt.Appendln(nil, values...)) }

func runProgram(m machine, id string, version int, seed Seed) (string, error) {
	p, r := &program{Seed: seed, id: id, version: version}, rand.New(rand.NewPCG(uint64(seed.Number), 0))
	for i := range 2 + r.IntN(2+3*seed.Height) {
		number := r.Uint64() + uint64(i%2*version) // Versions differ in every other statement.
		if err := p.statement(m, number, fmt.Sprint(i), 1+seed.Height); err != nil {
			return "", err
		}
	}
	// The failure of a step that is never awaited would fail the call.
	_, _ = m.all(p.futures...)
	if seed.Lap < 2 && r.IntN(5) == 0 && !p.hasChild { // Restart refuses a child that is still open.
		p.Lap++
		return "", m.restart(p.Seed)
	}
	return fmt.Sprint(p.Memory), nil
}

// note makes the further way, the values of steps and the result depend on what the program has seen.
func (p *program) note(value any, err error) error {
	p.Memory = checksum(p.Memory, value, identityOf(err))
	return err
}

func (p *program) block(m machine, number uint64, path string, depth int) error {
	r := rand.New(rand.NewPCG(number, 1))
	for i := range 1 + r.IntN(3) {
		if err := p.statement(m, r.Uint64(), fmt.Sprint(path, ".", i), depth-1); err != nil {
			return err
		}
	}
	return nil
}

func (p *program) statement(m machine, number uint64, path string, depth int) error {
	r := rand.New(rand.NewPCG(number, 2))
	if depth <= 0 || r.IntN(5) < 2 {
		return p.simple(m, r, path)
	}
	switch inner := r.Uint64(); r.IntN(9) {
	case 0, 1:
		limited, stop := m.withTimeout(p.duration(path))
		err := p.block(limited, inner, path, depth)
		if r.IntN(4) > 0 {
			stop()
		}
		if errors.Is(err, workflow.ErrTimeout) && r.IntN(3) > 0 {
			return p.block(m, inner+1, path+"late", depth)
		}
		return err
	case 2:
		return p.block(m.withoutCancel(), inner, path, depth)
	case 3, 4:
		if p.note("", p.block(m, inner, path, depth)) != nil {
			return p.block(m, inner+1, path+"caught", depth)
		}
	case 5, 6:
		way := p.Memory % 2
		return p.block(m, inner+uint64(way), fmt.Sprint(path, "if", way), depth)
	case 7:
		for i := range 2 + r.IntN(2) {
			if err := p.block(m, inner, fmt.Sprint(path, "for", i), depth); err != nil {
				return err
			}
		}
	default: // This makes a run long enough for the cache, and for pages.
		for i := range 5 + r.IntN(10*depth) {
			_ = p.note("", p.simple(m, r, fmt.Sprint(path, "long", i)))
		}
	}
	return nil
}

func (p *program) duration(path string) time.Duration {
	return time.Hour + time.Duration(checksum(path)%1e6)*time.Millisecond
}

func (p *program) simple(m machine, r *rand.Rand, path string) error {
	if p.statements++; p.statements > 4+6*p.Height*p.Height {
		return nil
	}
	what := path
	if r.IntN(3) == 0 {
		what = fmt.Sprint(path, "/", p.Memory%3)
	}
	switch r.IntN(16) {
	case 0, 1, 2, 3:
		return p.note(m.get(p.pay(m, r, what)))
	case 4, 5, 6:
		return p.note(m.get(p.begin(m, r, what)))
	case 7, 8:
		p.futures = append(p.futures, p.begin(m, r, what))
	case 9:
		for i := range []int{2, 2, 3, 20}[r.IntN(4)] {
			p.futures = append(p.futures, p.pay(m, r, fmt.Sprint(what, "of", i)))
		}
	case 10, 11:
		futures := p.futures
		p.futures = nil
		return p.note(m.all(futures...))
	case 12, 13:
		rivals := append([]handle{p.begin(m, r, what+"a"), p.begin(m, r, what+"b")}, p.futures[:min(len(p.futures), r.IntN(3))]...)
		i, err := m.first(rivals...)
		if p.note(i, err) != nil {
			return err
		}
		return p.note(m.get(rivals[i]))
	case 14:
		if r.IntN(2) == 0 {
			return m.publish(what)
		}
		return m.send("tell " + what)
	default:
		if p.Height > 0 && r.IntN(2) == 0 { // A failed child runs again.
			if id, seed := p.childAt(path); p.note(m.get(m.child(id, seed))) != nil {
				return p.note(m.get(m.child(id, seed)))
			}
		} else if p.Memory%3 == 0 {
			return errPlain
		}
	}
	return nil
}

func (p *program) childAt(path string) (string, Seed) {
	p.hasChild = true
	id := fmt.Sprint(p.id, "-", p.version, "-", p.Lap, "-", path)
	return id, Seed{Number: checksum(p.Number, id), Height: max(p.Height-2, 0)}
}

func (p *program) begin(m machine, r *rand.Rand, what string) handle {
	switch kind := r.IntN(9); {
	case kind == 0:
		return m.after(p.duration(what))
	case kind <= 2:
		return m.next()
	case kind == 3:
		return m.call("ask " + what)
	case kind == 4 && p.Height > 0:
		return m.child(p.childAt(what))
	case kind == 5:
		return m.step("ask again") // Equal requests need keys of their own.
	case kind == 6:
		return p.pay(m, r, what)
	}
	return m.step("ask " + what)
}

// pay begins a payment with its compensation.
func (p *program) pay(m machine, r *rand.Rand, what string) handle {
	begin, pauses := machine.step, r.IntN(8) == 0
	isCall := r.IntN(6) == 0
	if isCall {
		begin = machine.call
	}
	m.undo(isCall, func(m machine) error {
		if pauses {
			if _, err := m.get(m.after(p.duration(what))); err != nil {
				return err
			}
		}
		_, err := m.get(begin(m, "refund "+what))
		return err
	})
	return begin(m, "pay "+what)
}
