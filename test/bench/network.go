package main

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// sizeBytes is the length of the size with which each frame of Kafka's protocol begins.
	sizeBytes = 4
	// framesUnderWay bounds the frames in one direction of a connection.
	framesUnderWay = 256
)

// network is a set of proxies that delay each frame by half a round trip. The frames of a
// connection overlap, so the delay does not limit the bandwidth.
type network struct {
	roundTrip atomic.Int64 // in nanoseconds
	listeners []net.Listener
	requests  [kmsg.MaxKey + 1]atomic.Int64 // through the proxies that count
}

// listen starts a proxy to a broker, and returns its address.
func (n *network) listen(broker string, counts bool) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("listen for clients of %s: %w", broker, err)
	}
	n.listeners = append(n.listeners, listener)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("tcp", broker)
			if err != nil {
				client.Close()
				continue
			}
			go n.carry(server, client, counts)
			go n.carry(client, server, false)
		}
	}()
	return listener.Addr().String(), nil
}

// close takes no more connections. Those that are open end with their brokers.
func (n *network) close() {
	for _, listener := range n.listeners {
		listener.Close()
	}
}

type frame struct {
	due   time.Time
	bytes []byte
}

// spareFrames keeps the garbage of a drain from taking processor time from the measured system.
var spareFrames = sync.Pool{New: func() any { return &frame{} }}

// carry passes frames on until from ends, and then closes to.
func (n *network) carry(to, from net.Conn, counts bool) {
	frames := make(chan *frame, framesUnderWay)
	defer close(frames)
	go func() {
		defer to.Close()
		for f := range frames {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.bytes) // the other direction notices a broken connection
			spareFrames.Put(f)
		}
	}()
	in := bufio.NewReader(from)
	for head, err := in.Peek(sizeBytes + 2); err == nil; head, err = in.Peek(sizeBytes + 2) {
		if key := binary.BigEndian.Uint16(head[sizeBytes:]); counts && key <= kmsg.MaxKey {
			n.requests[key].Add(1)
		}
		f, size := spareFrames.Get().(*frame), sizeBytes+int(binary.BigEndian.Uint32(head))
		f.bytes = slices.Grow(f.bytes[:0], size)[:size]
		if _, err := io.ReadFull(in, f.bytes); err != nil {
			return
		}
		f.due = time.Now().Add(time.Duration(n.roundTrip.Load()) / 2)
		frames <- f
	}
}

// requestCounts are the requests until a moment, by their keys.
type requestCounts struct {
	at    time.Time
	byKey [kmsg.MaxKey + 1]int64
}

func (n *network) counted() requestCounts {
	c := requestCounts{at: time.Now()}
	for key := range c.byKey {
		c.byKey[key] = n.requests[key].Load()
	}
	return c
}

// requestRates are requests a second, by the names of their keys.
type requestRates map[string]float64

func (c requestCounts) ratesSince(before requestCounts) (rates requestRates) {
	for key, count := range c.byKey {
		if count == before.byKey[key] || before.at.IsZero() {
			continue
		}
		if rates == nil {
			rates = requestRates{}
		}
		rates[kmsg.Key(key).Name()] = float64(count-before.byKey[key]) / c.at.Sub(before.at).Seconds()
	}
	return rates
}

// String lists the rates by their names.
func (r requestRates) String() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(r)) {
		all = append(all, fmt.Sprintf("%s %.1f", name, r[name]))
	}
	return strings.Join(all, ", ")
}
