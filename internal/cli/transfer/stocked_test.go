package transfer_test

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/flink-statefun/statefun-sdk-go/v3/pkg/statefun"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/changelog"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
	"github.com/statefun-kafka/statefun-kafka/router"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// stocked is an application with rows of each kind. Its function t/f does what a message says.
type stocked struct {
	t               *testing.T
	brokers, far    string // far is the other cluster; localhost:1 while it is away
	functions, bank string // URLs
	web, admin      string
	home            string // of the user who runs the worker and the commands
	partitions      int
	bankPaused      bool
	bankCalls       atomic.Int32
	stopped         time.Time              // when the worker stopped that has stocked the application
	hears           *clitest.Output        // a line for each call: id, command, count
	asker           atomic.Pointer[string] // the name of the request whose answer is put into the mailbox
}

const stockedModule = `
kind: statefun-kafka.v1/application
spec: {id: app, partitions: %d, brokers: BROKER}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: t/*, urlPathTemplate: %q, maxAttempts: 1, onFailure: dead-letter}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: t/in
  address: BROKER
  consumerGroupId: app
  startupPosition: {type: earliest}
  topics: [{topic: in, valueType: t/Command, targets: [t/f]}]
---
kind: io.statefun.kafka.v1/egress
spec: {id: t/far, address: %q}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: bank/*, urlPathTemplate: %q}
---
kind: statefun-kafka.v1/http-egress
spec: {id: t/bank, endpoint: bank/*, paused: %v}
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: %q
  functions: [{function: t/f, valueType: t/Command}, {function: t/g, valueType: t/Command, answer: false}]
---
kind: statefun-kafka.v1/schedule
spec: {id: t/often, cron: "* * * * *", function: t/ticked, missed: all}
`

// stockedDelay is longer than all that happens before the application goes on.
const stockedDelay = 10 * time.Minute

var commandType = statefun.MakeJsonType(statefun.TypeNameFrom("t/Command"))

func (s *stocked) function(ctx statefun.Context, m statefun.Message) error {
	command := "answered"
	if m.Is(commandType) {
		if err := m.As(commandType, &command); err != nil {
			return err
		}
	}
	var n int32
	ctx.Storage().Get(stockedCount, &n)
	ctx.Storage().Set(stockedCount, n+1)
	fmt.Fprintf(s.hears, "%s %s %d\n", ctx.Self().Id, command, n+1)
	to := func(a statefun.Address, value any) statefun.MessageBuilder {
		return statefun.MessageBuilder{Target: a, Value: value, ValueType: commandType}
	}
	token, err := statefun.NewCancellationToken("reminder")
	switch command {
	case "count":
		ctx.Send(to(*ctx.Caller(), n+1))
	case "count later":
		ctx.SendAfter(stockedDelay, to(*ctx.Caller(), n+1))
	case "remember":
		name := ctx.Caller().FunctionType.GetType()
		s.asker.Store(&name)
	case "remind":
		ctx.SendAfterWithCancellationToken(stockedDelay, token, to(ctx.Self(), "reminded"))
	case "ask":
		request := `{"path": "charges"` + strings.Repeat(" ", 600<<10) + "}" // with two parts
		ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("t/bank"), Topic: "http", Value: []byte(request)})
	case "tell":
		ctx.SendEgress(statefun.KafkaEgressBuilder{Target: statefun.TypeNameFrom("t/far"), Topic: "out", Value: []byte("told")})
	case "fail":
		return fmt.Errorf("it was told to %s", command)
	}
	return err
}

// ticked is the function of the schedule. It has no state.
func (s *stocked) ticked(_ statefun.Context, m statefun.Message) error {
	_, err := fmt.Fprintf(s.hears, "%s\n", m.RawValue())
	return err
}

var stockedCount = statefun.ValueSpec{Name: "n", ValueType: statefun.Int32Type, Expiration: statefun.ExpireAfterWrite(24 * time.Hour)}

func newStocked(t *testing.T) *stocked {
	t.Helper()
	s := &stocked{t: t, home: t.TempDir(), far: "localhost:1", partitions: 4, bankPaused: true, hears: clitest.NewOutput()}
	s.brokers = clitest.StartBroker(t, broker.Topic{Name: "in", Partitions: 2})
	builder := statefun.StatefulFunctionsBuilder()
	if err := builder.WithSpec(statefun.StatefulFunctionSpec{FunctionType: statefun.TypeNameFrom("t/ticked"), Function: statefun.StatefulFunctionPointer(s.ticked)}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"t/f", "t/g"} {
		err := builder.WithSpec(statefun.StatefulFunctionSpec{
			FunctionType: statefun.TypeNameFrom(name), States: []statefun.ValueSpec{stockedCount}, Function: statefun.StatefulFunctionPointer(s.function),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	s.functions = clitest.ServeHTTP(t, builder.AsHandler()).URL
	s.bank = clitest.ServeHTTP(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { s.bankCalls.Add(1) })).URL
	free, err := memnet.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.web = free.Addr().String()
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *stocked) module() string {
	return clitest.WriteModule(s.t, fmt.Sprintf(stockedModule, s.partitions, s.functions, s.far, s.bank, s.bankPaused, s.web), s.brokers)
}

// start runs a worker until stop.
func (s *stocked) start() (stop func()) {
	s.t.Helper()
	c := clitest.Start(s.t, []string{"run", "--module", s.module(), "--admin-addr", "127.0.0.1:0", "--state-dir", filepath.Join(s.t.TempDir(), "state"),
		"--log-format", "text", "--web-open"}, s.user())
	addr := c.Err.Await(s.t, clitest.AdminPattern)
	clitest.AwaitReady(s.t, c, addr)
	s.admin = "http://" + addr
	return func() {
		c.Stop()
		if code := c.Wait(s.t); code != clitest.ExitOK {
			s.t.Fatalf("the worker ended with %d:\n%s", code, c.Err)
		}
	}
}

func (s *stocked) user() clitest.Setting { return clitest.WithEnv("HOME", s.home) }

// offline runs a command that needs no worker.
func (s *stocked) offline(args ...string) string {
	s.t.Helper()
	out, _ := clitest.Run(s.t, clitest.ExitOK, append(args, "--module", s.module()))
	return out
}

// view is what a command prints, or the page of the console that has this path.
func (s *stocked) view(command string) string {
	s.t.Helper()
	if strings.HasPrefix(command, "/") {
		token := access.FindUserToken(clitest.NewProgram(s.user()).LookupEnv).Read()
		_, page := clitest.Get(s.t, s.admin+command, "Bearer "+token)
		return page
	}
	c := clitest.Start(s.t, append(strings.Fields(command), "--admin", s.admin), s.user())
	c.Wait(s.t)
	return c.Out.String() + c.Err.String()
}

func (s *stocked) change(command string) {
	s.t.Helper()
	clitest.Run(s.t, clitest.ExitOK, append(strings.Fields(command), "--yes", "--admin", s.admin), s.user())
}

func (s *stocked) shows(command, text string) {
	s.t.Helper()
	var shown string
	if _, is := wait.Poll(s.t.Context(), func() (int, bool) { // the ages in a view are no progress
		shown = "\n" + s.view(command)
		return 0, strings.Contains(shown, text)
	}); !is {
		s.t.Errorf("%s does not show %q:\n%s", command, text, shown)
	}
}

// post sends a command as a web client, always with the same key, and returns the status and the body.
func (s *stocked) post(address, command, prefer string) string {
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, "http://"+s.web+"/"+address, strings.NewReader(`"`+command+`"`))
	if err != nil {
		return err.Error()
	}
	r.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {command}, "Prefer": {prefer}}
	answer, err := memnet.HTTPClient().Do(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(answer.StatusCode, " ", strings.TrimSpace(string(body)))
}

func (s *stocked) gets(address, command, want string) {
	s.t.Helper()
	if got := s.post(address, command, "wait=5"); !strings.HasPrefix(got, want) {
		s.t.Errorf("%s to %s gets %s, want %s", command, address, got, want)
	}
}

func (s *stocked) produce(r *kgo.Record) {
	s.t.Helper()
	client, err := virtual.NewClient(kgo.SeedBrokers(s.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		s.t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(s.t.Context(), r).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stocked) send(id, command string) {
	s.t.Helper()
	s.produce(&kgo.Record{Topic: "in", Key: []byte(id), Value: []byte(`"` + command + `"`)})
}

// stock leaves the application stopped, with rows of each kind. The worker runs while look does.
func (s *stocked) stock(look func()) {
	s.t.Helper()
	stop := s.start()
	s.change("pause t/f/paused")
	s.change("pause --function t/g")
	for id, command := range map[string]string{"paused": "wait", "timer": "remind", "bank": "ask", "far": "tell", "letter": "fail"} {
		s.send(id, command)
	}
	s.gets("t/f/kept", "count", "200 1")
	s.gets("t/f/delayed", "count later", "202")
	s.gets("t/f/mailed", "remember", "202")
	s.gets("t/f/open", "say nothing", "202")
	s.shows("dead-letters", "t/f/letter")
	s.change("drop --function t/f")
	file := writeLines(s.t, entryLine("shelf", "books", "emma", "lent"))
	clitest.Run(s.t, clitest.ExitOK, []string{"state", "import", "--admin", s.admin, file, "--module", s.module()}, s.user())
	look()
	stop()
	s.stopped = time.Now()
	// So a worker leaves a map that it has cleared, if it stops before its sweep.
	cleared := state.NewMap(functionAt("shelf"), "books")
	for _, key := range [][]byte{cleared.Keys().Row("ulysses"), cleared.MarkKey()} {
		s.produce(changelog.Encode("app-changelog", router.Partition("shelf", 4), state.Row{Key: key, Value: state.AppendEntry(nil, state.Entry{Expires: s.stopped})}))
	}
	s.leaveWaits()
	// So another worker leaves an answer for the owner of the request.
	request := protocol.Address{Type: protocol.TypeName{Namespace: protocol.HTTPNamespace, Name: *s.asker.Load()}, ID: "mailed"}
	key, value := router.Encode(protocol.Envelope{Target: request, Invocation: protocol.AppendInvocation(nil, nil, protocol.AppendTypedValue(nil, "t/Command", []byte("77")))})
	s.produce(&kgo.Record{Topic: "app-mailbox", Partition: router.Partition(request.ID, 4), Key: key, Value: value})
}

// leaveWaits adds what a worker leaves that stops while timers wait. The formats are stored ones.
func (s *stocked) leaveWaits() {
	s.t.Helper()
	held := functionAt("held")
	put := func(key, value []byte) {
		s.produce(changelog.Encode("app-changelog", router.Partition(held.ID, 4), state.Row{Key: key, Value: value}))
	}
	timer := func(seq uint64, token string, to protocol.Address, caller *protocol.Address) {
		e := protocol.Envelope{Target: to, Invocation: protocol.AppendInvocation(nil, caller, protocol.AppendTypedValue(nil, "t/Command", []byte(`"late"`)))}
		put(state.TimerKey(s.stopped.UnixMilli(), seq), state.AppendTimer(nil, state.Timer{Sender: held.ID, Token: token, Envelope: protocol.AppendEnvelope(nil, e)}))
	}
	at := func(namespace, name string) protocol.Address {
		return protocol.Address{Type: protocol.TypeName{Namespace: namespace, Name: name}, ID: held.ID}
	}
	timer(1, "statefun.behind/1", held, nil)
	timer(2, "statefun.barrier/", at(protocol.HTTPNamespace, "barrier notice"), &held)
	never := state.AppendExpiry(nil, state.Expiry{At: time.UnixMilli(1 << 62)})
	put(state.ExpiryKey(at("statefun-kafka/held", "since"), fmt.Sprint(s.stopped.UnixMilli())), never)
	put(state.ExpiryKey(at("statefun-kafka/asked", "t/f"), `1 2000 "t/g"`), never)
}
