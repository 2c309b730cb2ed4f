package calls

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/dispatch"
	"github.com/statefun-kafka/statefun-kafka/invoker"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// functionAt is the address of test/f with an id.
func functionAt(id string) protocol.Address {
	return protocol.Address{Type: protocol.TypeName{Namespace: "test", Name: "f"}, ID: id}
}

// A call that was let through as a probe may end before it is sent, here because its message cannot be translated. The
// others must not wait for what it does not find out.
func TestAProbeThatIsNeverSentIsFollowedAtOnce(t *testing.T) {
	virtual.Test(t, testAProbeThatIsNeverSentIsFollowedAtOnce)
}

func testAProbeThatIsNeverSentIsFollowedAtOnce(t *testing.T) {
	spec := module.Endpoint{
		Functions: module.Pattern{Namespace: "test", Name: "*"}, URLPathTemplate: "http://localhost:1/",
		Transport: module.Transport{Kind: module.TransportOkHTTP, PoolSize: 1, Call: time.Minute, Connect: 10 * time.Second, Read: 10 * time.Second, Write: 10 * time.Second},
	}
	spec.MaxAttempts, spec.Generation = 1, protocol.Generation2
	caller, err := invoker.New(&spec, invoker.Shared{Dial: memnet.Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer caller.Close()
	for i := 0; !caller.Circuit().Open(); i++ {
		if _, err := caller.Call(t.Context(), functionAt(fmt.Sprint(i)), nil, nil); err == nil || i > 100 {
			t.Fatalf("call %d of nobody: %v", i, err)
		}
	}
	var ready *task.Queue
	messages := task.New(task.Config{Registry: task.NewRegistry(), Ready: func(m *task.Queue) { ready = m }, Held: func(int64) {}})
	messages.Deliver(protocol.Envelope{Target: functionAt("probe"), Invocation: []byte{0xff}}, 1)
	began := time.Now()
	made, err := messages.Take(ready, 1, 1, began)
	if err != nil {
		t.Fatal(err)
	}
	caller.Circuit().Began(began)
	c := &dispatch.Call{Call: made, Task: messages, Spec: &spec, Caller: caller, Context: t.Context()}
	var sent *invoker.Error
	if _, err := new(Calls).send(&Answer{Call: c}); err == nil || errors.As(err, &sent) {
		t.Fatalf("the call was sent: %v", err)
	}
	if !caller.Circuit().Allows(time.Now(), 0) {
		t.Error("the next probe waits for one that was never sent")
	}
}
