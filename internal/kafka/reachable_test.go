package kafka

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// The first request of a connection that breaks gets the network's error. Those behind it get one of the client's own.
func TestAConnectionThatHasDiedMayComeBack(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		brokers, err := virtual.NewCluster(kfake.NumBrokers(1))
		if err != nil {
			t.Fatal(err)
		}
		defer brokers.Close()
		brokers.ControlKey(kmsg.ListGroups.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			brokers.KeepControl()
			brokers.SleepControl(func() { time.Sleep(time.Second) })
			return nil, io.EOF, true
		})
		client, err := virtual.NewClient(kgo.SeedBrokers(brokers.ListenAddrs()...))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		faults := make(chan error, 3)
		for range cap(faults) {
			go func() {
				_, err := client.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrListGroupsRequest())
				faults <- err
			}()
		}
		for range cap(faults) {
			if err := <-faults; !Unreachable(err) {
				t.Errorf("somebody has to fix %v", err)
			}
		}
	})
	for _, err := range []error{nil, kerr.SaslAuthenticationFailed, context.Canceled} {
		if Unreachable(err) {
			t.Errorf("%v ends by itself", err)
		}
	}
}
