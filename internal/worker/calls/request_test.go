package calls

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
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
	for i := 0; !caller.Circuit().Open(); i++ {
		if _, err := caller.Call(t.Context(), functionAt(fmt.Sprint(i)), nil, nil); err == nil || i > 100 {
			t.Fatalf("call %d of nobody: %v", i, err)
		}
	}
	b := newBench(t, &module.Module{Endpoints: []module.Endpoint{spec}}, caller)
	b.call(b.begin("probe", []byte{0xff}))
	if err := b.next().Err; err == nil || errors.As(err, new(*invoker.Error)) {
		t.Fatalf("the call was sent: %v", err)
	}
	if !caller.Circuit().Allows(time.Now(), 0) {
		t.Error("the next probe waits for one that was never sent")
	}
}
