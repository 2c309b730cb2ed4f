package dial

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// leastPatience is how long a lookup may take before its broker is probed.
	leastPatience = 400 * time.Millisecond
	// slack is how many times as long as expected an answer may take, on top of leastPatience.
	slack = 3
	// probeEvery is the least time between two probes of a broker.
	probeEvery = 2 * time.Second
	// mostWitnesses bounds the other brokers that are probed beside a suspect.
	mostWitnesses = 3
	// unluckyRetries is how many retries in a row may meet a silent broker by chance. The rest of the
	// client's 20 retries still outlast its retry time-out of 30 s.
	unluckyRetries = 7
)

// Brokers knows which brokers of one cluster are silent. Any goroutine may use it.
//
// Time alone never makes a broker silent, because this process, its network or the whole cluster
// may be what stands still. A broker is silent if it leaves a probe unanswered that another broker
// answers at the same time. It stays silent until it answers a probe. A broker that is only slow
// does so, and gets more patience from then on.
type Brokers struct {
	mu  sync.Mutex
	all map[string]*broker // by address
	log *slog.Logger
}

// NewBrokers begins with the bootstrap addresses. The others are added as clients dial them.
func NewBrokers(seeds []string) *Brokers {
	b := &Brokers{all: map[string]*broker{}, log: slog.New(slog.DiscardHandler)}
	for _, address := range seeds {
		b.at(address)
	}
	return b
}

// LogTo has a line logged whenever a broker becomes silent, or stops being so.
func (b *Brokers) LogTo(log *slog.Logger) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.log = log
}

// Silent returns a sentence for each silent broker that clients have lately tried to reach.
func (b *Brokers) Silent() (sentences []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(b.all)) {
		if one := b.all[address]; one.silent && time.Since(one.probed) < time.Minute {
			sentences = append(sentences, fmt.Sprintf("the broker at %s %v", address, ErrSilent))
		}
	}
	return sentences
}

// Backoff makes a client's pause between retries grow later while a broker is silent. The client
// picks a random broker for each try of a lookup, so it can pick the silent one five times in a row.
// Pauses that double would then add up to eight seconds, although all other brokers answer.
func (b *Brokers) Backoff(pause func(failures int) time.Duration) func(failures int) time.Duration {
	return func(failures int) time.Duration {
		if failures > 1 && len(b.Silent()) > 0 {
			failures = max(1, failures-unluckyRetries)
		}
		return pause(failures)
	}
}

func (b *Brokers) at(address string) *broker {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.all[address] == nil {
		b.all[address] = &broker{Brokers: b, address: address}
	}
	return b.all[address]
}

// broker is what is known of one address. Brokers.mu guards its fields.
type broker struct {
	*Brokers
	address string

	answered   time.Time     // when the broker last answered a lookup
	latency    time.Duration // of its lookups; rises at once, and halves with each quicker answer
	connecting time.Duration // from the last dial to its first answer; slow DNS or TLS does not show in latency
	limited    time.Time     // when it last refused a connection because of its limit
	silent     bool
	probed     time.Time     // when its last probe began
	verdict    chan struct{} // closed when the running comparison is over; nil if none runs
}

func (b *broker) noteAnswer(took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.answered, b.latency = time.Now(), max(took, b.latency/2)
}

func (b *broker) noteConnection(took time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.connecting = took
}

// patience returns the time after which a lookup or a dial is overdue.
func (b *broker) patience() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return leastPatience + slack*max(b.latency, b.connecting)
}

// stillSilent reports at once whether the broker is known to be silent. If so, it sees to a new
// probe now and then, because a connection that a firewall has dropped never gets an answer.
func (b *broker) stillSilent(d *dialer) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.silent && time.Since(b.probed) >= probeEvery {
		b.startProbe(d)
	}
	return b.silent
}

// provesSilent compares the broker with others, or waits for the comparison that runs.
func (b *broker) provesSilent(d *dialer) bool {
	b.mu.Lock()
	if witnesses := b.witnesses(); !b.silent && b.verdict == nil && len(witnesses) > 0 {
		b.verdict = make(chan struct{})
		go b.compare(d, b.startProbe(d), witnesses)
	}
	verdict := b.verdict
	b.mu.Unlock()
	if verdict != nil {
		<-verdict
	}
	return b.stillSilent(d)
}

// witnesses returns the other brokers that have answered last. The caller holds the lock.
func (b *broker) witnesses() []*broker {
	others := slices.SortedFunc(maps.Values(b.all), func(x, y *broker) int { return y.answered.Compare(x.answered) })
	others = slices.DeleteFunc(others, func(other *broker) bool { return other == b || other.silent })
	return others[:min(len(others), mostWitnesses)]
}

// compare calls the broker silent if its probe still runs well after a witness has answered.
func (b *broker) compare(d *dialer, probing context.Context, witnesses []*broker) {
	asking, cancel := context.WithCancel(probing)
	defer cancel()
	began, answers := time.Now(), make(chan struct{}, len(witnesses))
	for _, witness := range witnesses {
		go func() {
			if d.probe(asking, witness.address) == nil {
				answers <- struct{}{}
			}
		}()
	}
	select {
	case <-probing.Done():
	case <-answers:
		select {
		case <-probing.Done():
		case <-time.After(leastPatience + slack*time.Since(began)):
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if probing.Err() == nil {
		b.silent = true
		b.log.Warn("a broker does not answer, while others do: check its listener, and the network to it", "broker", b.address)
	}
	close(b.verdict)
	b.verdict = nil
}

// startProbe returns a context that is done when the probe has ended. The caller holds the lock.
//
// A refused connection ends the silence as an answer does: it holds up no client, and its error
// tells an operator more.
func (b *broker) startProbe(d *dialer) context.Context {
	probing, cancel := context.WithTimeout(d.open, d.dialTimeout+d.requestTimeout)
	began := time.Now()
	b.probed = began
	go func() {
		err := d.probe(probing, b.address)
		if err == nil {
			b.noteConnection(time.Since(began))
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		defer cancel() // under the lock, so that compare cannot call the broker silent after its answer
		if b.silent && probing.Err() == nil && !TimedOut(err) {
			b.silent = false
			b.log.Info("a broker is no longer silent", "broker", b.address, "answers", err == nil)
		}
	}()
	return probing
}

// probe sends ApiVersions, which needs no log-in, on a new connection.
func (d *dialer) probe(ctx context.Context, address string) error {
	c, err := d.connect(ctx, address)
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("statefun-kafka")).AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 0)
	if _, err := c.Write(frame); err != nil {
		return err
	}
	var size int32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return err
	}
	_, err = io.CopyN(io.Discard, c, int64(size)) // a connection that is closed with unread bytes is reset, which brokers log
	return err
}

// TimedOut reports whether an error only says that no answer has come yet.
func TimedOut(err error) bool {
	network, is := errors.AsType[net.Error](err)
	return is && network.Timeout()
}
