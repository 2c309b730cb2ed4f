package main

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTheNetworkDelaysFramesSideBySideAndCountsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n network
		n.roundTrip.Store(int64(time.Second))
		client, from := net.Pipe()
		to, broker := net.Pipe()
		before := n.counted()
		go n.carry(to, from, true)
		var sent []byte
		for _, r := range []kmsg.Request{kmsg.NewPtrMetadataRequest(), kmsg.NewPtrEndTxnRequest(), kmsg.NewPtrMetadataRequest()} {
			sent = append(sent, kmsg.NewRequestFormatter().AppendRequest(nil, r, 0)...)
		}
		if _, err := client.Write(sent); err != nil {
			t.Fatal(err)
		}
		client.Close()
		if got, err := io.ReadAll(broker); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("the broker got %q, %v", got, err)
		}
		if got := n.counted().ratesSince(before).String(); got != "EndTxn 2.0, Metadata 4.0" {
			t.Errorf("three requests in half a round trip gave the rates %s", got)
		}
	})
}
