package proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// Filter makes the brokers behind a proxy look like those of another Kafka service.
type Filter struct {
	// Highest are the highest versions of requests that clients are told of. -1 hides a request.
	Highest map[kmsg.Key]int16
	// Refuse takes out of a request what the service refuses, and returns what adds the refusals to the brokers' answer; nil
	// when there are none. It gets requests that create topics or change settings.
	Refuse func(kmsg.Request) (refusals func(kmsg.Response))
	// Change rewrites the answers to requests of a key.
	Change map[kmsg.Key]func(kmsg.Response)
	// Exchange gets the requests of a key before the broker does, and may change or delay them. It returns
	// what rewrites the answer, or nil.
	Exchange map[kmsg.Key]func(kmsg.Request) func(kmsg.Response)
	// InMemory puts the proxy on the network of package memnet, for tests on the virtual clock.
	InMemory bool
	// Alone is for a broker that is the only one of its cluster: clients get the proxy's address as its own, and stay behind it.
	Alone bool
}

// ListenKafka starts a proxy to a Kafka broker on a free port of this machine, with a filter for what passes.
func ListenKafka(target string, f Filter) (*Proxy, error) {
	return listen("127.0.0.1:0", target, &f, false)
}

// listen listens on the filter's network. The filter may be nil.
func (f *Filter) listen(addr string) (net.Listener, error) {
	if f != nil && f.InMemory {
		return memnet.Listen("tcp", addr)
	}
	return net.Listen("tcp", addr)
}

// dial connects on the filter's network. The filter may be nil.
func (f *Filter) dial(addr string) (net.Conn, error) {
	if f != nil && f.InMemory {
		return memnet.Dial(context.Background(), "tcp", addr)
	}
	return net.Dial("tcp", addr)
}

// conversation is one connection through a filter. An answer has neither its key nor its version, so they are kept from the
// request with the same correlation id.
type conversation struct {
	proxy  *Proxy
	filter *Filter

	mu    sync.Mutex
	asked map[int32]question
}

// question is what was asked, and what to do with the answer.
type question struct {
	key      kmsg.Key
	version  int16
	refusals func(kmsg.Response) // nil: none
}

func (p *Proxy) converse() *conversation {
	return &conversation{proxy: p, filter: p.filter, asked: map[int32]question{}}
}

// The sizes of what each frame begins with: its length, and the header up to the client id.
const (
	lengthSize  = 4
	requestSize = 8 // key, version, correlation id
	answerSize  = 4 // correlation id
	largest     = 256 << 20
)

// readFrame reads a request or an answer, with its length before it, into a buffer that it may replace.
func readFrame(from io.Reader, buffer []byte) ([]byte, error) {
	frame := slices.Grow(buffer[:0], lengthSize)[:lengthSize]
	if _, err := io.ReadFull(from, frame); err != nil {
		return frame, err
	}
	n := binary.BigEndian.Uint32(frame)
	if n > largest {
		return frame, fmt.Errorf("a frame of %d bytes is not Kafka's", n)
	}
	frame = slices.Grow(frame, int(n))[:lengthSize+int(n)]
	_, err := io.ReadFull(from, frame[lengthSize:])
	return frame, err
}

// framed is a frame of these parts.
func framed(header, body []byte) []byte {
	frame := binary.BigEndian.AppendUint32(nil, uint32(len(header)+len(body)))
	return append(append(frame, header...), body...)
}

// request gives a request as it goes on to the broker.
func (c *conversation) request(frame []byte) ([]byte, Delivery, error) {
	content := frame[lengthSize:]
	if len(content) < requestSize {
		return nil, Delivery{}, errors.New("a request is shorter than its header")
	}
	r := kbin.Reader{Src: content}
	q := question{key: kmsg.Key(r.Int16()), version: r.Int16()}
	id := r.Int32()
	exchange := c.filter.Exchange[q.key]
	if exchange == nil && (q.key == kmsg.CreateTopics || q.key == kmsg.IncrementalAlterConfigs) {
		exchange = c.filter.Refuse
	}
	if exchange == nil {
		c.keep(id, q)
		return frame, Delivery{}, nil
	}
	req := kmsg.RequestForKey(q.key.Int16())
	req.SetVersion(q.version)
	r.NullableString() // the client's id
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	header := content[:len(content)-len(r.Src)]
	if err := errors.Join(r.Complete(), req.ReadFrom(r.Src)); err != nil {
		return nil, Delivery{}, fmt.Errorf("read a %s request: %w", q.key.Name(), err)
	}
	q.refusals = exchange(req)
	c.keep(id, q)
	return framed(header, req.AppendTo(nil)), Delivery{}, nil
}

func (c *conversation) keep(id int32, q question) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked[id] = q
}

// answer gives an answer as it goes on to the client, and how.
func (c *conversation) answer(frame []byte) ([]byte, Delivery, error) {
	content := frame[lengthSize:]
	if len(content) < answerSize {
		return nil, Delivery{}, errors.New("an answer is shorter than its header")
	}
	r := kbin.Reader{Src: content}
	id := r.Int32()
	c.mu.Lock()
	q := c.asked[id]
	delete(c.asked, id)
	c.mu.Unlock()
	delivery := c.proxy.deliveryOf(q.key)
	changes := slices.DeleteFunc([]func(kmsg.Response){c.change(q, delivery), c.filter.Change[q.key]}, func(f func(kmsg.Response)) bool { return f == nil })
	if len(changes) == 0 {
		return frame, delivery, nil
	}
	resp := kmsg.ResponseForKey(q.key.Int16())
	resp.SetVersion(q.version)
	if q.key == kmsg.ApiVersions {
		// Its header never has tags, and a broker that does not know the version of the request answers in version 0.
		if len(r.Src) >= 2 && int16(binary.BigEndian.Uint16(r.Src)) == kerr.UnsupportedVersion.Code {
			resp.SetVersion(0)
		}
	} else if resp.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	header := content[:len(content)-len(r.Src)]
	if err := errors.Join(r.Complete(), resp.ReadFrom(r.Src)); err != nil {
		return nil, Delivery{}, fmt.Errorf("read the answer to a %s request: %w", q.key.Name(), err)
	}
	for _, change := range changes {
		change(resp)
	}
	return framed(header, resp.AppendTo(nil)), delivery, nil
}

// change is what to do with the answer to a question, nil: nothing.
func (c *conversation) change(q question, d Delivery) func(kmsg.Response) {
	switch {
	case q.refusals != nil:
		return q.refusals
	case q.key == kmsg.ApiVersions:
		return c.lower
	case q.key == kmsg.Fetch && d.Quota > 0:
		return d.withhold
	case c.filter.Alone && slices.Contains([]kmsg.Key{kmsg.Metadata, kmsg.FindCoordinator, kmsg.DescribeCluster}, q.key):
		return c.proxy.introduce
	}
	return nil
}

// lower tells the client of no higher versions than the service has.
func (c *conversation) lower(r kmsg.Response) {
	resp := r.(*kmsg.ApiVersionsResponse)
	resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		highest, limited := c.filter.Highest[kmsg.Key(k.ApiKey)]
		return limited && highest < k.MinVersion
	})
	for i := range resp.ApiKeys {
		k := &resp.ApiKeys[i]
		if highest, limited := c.filter.Highest[kmsg.Key(k.ApiKey)]; limited {
			k.MaxVersion = min(k.MaxVersion, highest)
		}
	}
}
