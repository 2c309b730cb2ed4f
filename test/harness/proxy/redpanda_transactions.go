package proxy

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has what Redpanda's coordinators do otherwise than Kafka's.

const (
	// partitionWait is how long the coordinator waits for a partition that is missing or has no leader.
	partitionWait = 15 * time.Second
	// markerDelay is after how long the coordinator repeats a marker that a rebalancing group has refused.
	markerDelay = 500 * time.Millisecond
)

// transaction is one that runs.
type transaction struct {
	producer   int64
	epoch      int16
	hasOffsets bool
}

// AbortBefore lets a late InitProducerId arrive once: just before the n-th request from now on, counted
// from 1, that goes on with a running transaction.
func (r *Redpanda) AbortBefore(n int) { r.locked(func() { r.countdown, r.abortedAt = n, "" }) }

// AbortedBefore returns the name of that request, or "" if it has not come. No abort follows any more.
func (r *Redpanda) AbortedBefore() (request string) {
	r.locked(func() { r.countdown, request = 0, r.abortedAt })
	return request
}

// count is called before each request of a transaction.
func (r *Redpanda) count(id string, key kmsg.Key) {
	var due bool
	r.locked(func() {
		if r.transactions[id] != nil && r.countdown > 0 {
			r.countdown--
			due = r.countdown == 0
		}
	})
	if due && r.abort(id) {
		r.locked(func() { r.abortedAt = key.Name() })
	}
}

// abort ends the running transaction of an id, if there is one, and leaves the producer its epoch.
func (r *Redpanda) abort(id string) (ran bool) {
	var running *transaction
	r.locked(func() {
		running = r.transactions[id]
		delete(r.transactions, id)
	})
	if running == nil {
		return false
	}
	answer := r.ask(&kmsg.EndTxnRequest{Version: 1, TransactionalID: id, ProducerID: running.producer, ProducerEpoch: running.epoch})
	return answer.(*kmsg.EndTxnResponse).ErrorCode == 0
}

// begin notes that the broker has added something to a transaction.
func (r *Redpanda) begin(id string, producer int64, epoch int16) {
	r.locked(func() {
		if running := r.transactions[id]; running == nil || running.epoch != epoch {
			r.transactions[id] = &transaction{producer: producer, epoch: epoch}
		}
	})
}

// initProducer only aborts a running transaction. It takes a second request to raise the epoch.
func (r *Redpanda) initProducer(request kmsg.Request) func(kmsg.Response) {
	asked := request.(*kmsg.InitProducerIDRequest)
	if asked.TransactionalID == nil || !r.abort(*asked.TransactionalID) {
		return nil
	}
	asked.TransactionalID = new("") // which the broker refuses
	return func(answer kmsg.Response) {
		answer.(*kmsg.InitProducerIDResponse).ErrorCode = kerr.ConcurrentTransactions.Code
	}
}

func (r *Redpanda) addPartitions(request kmsg.Request) func(kmsg.Response) {
	asked := request.(*kmsg.AddPartitionsToTxnRequest)
	r.sleep(r.untilMarker())
	r.count(asked.TransactionalID, kmsg.AddPartitionsToTxn)
	reached := true
	for _, t := range asked.Topics {
		for _, id := range t.Partitions {
			reached = r.fence(partition{t.Topic, id}) && reached
		}
	}
	if !reached {
		r.sleep(partitionWait)
		asked.ProducerID = -1 // which the broker refuses
	}
	return func(answer kmsg.Response) {
		for _, t := range answer.(*kmsg.AddPartitionsToTxnResponse).Topics {
			for i, p := range t.Partitions {
				if !reached {
					t.Partitions[i].ErrorCode = kerr.NotCoordinator.Code
				} else if p.ErrorCode == 0 {
					r.begin(asked.TransactionalID, asked.ProducerID, asked.ProducerEpoch)
				}
			}
		}
	}
}

// addOffsets fails once the transaction has offsets.
func (r *Redpanda) addOffsets(request kmsg.Request) func(kmsg.Response) {
	asked := request.(*kmsg.AddOffsetsToTxnRequest)
	r.sleep(r.untilMarker())
	r.count(asked.TransactionalID, kmsg.AddOffsetsToTxn)
	return func(response kmsg.Response) {
		answer := response.(*kmsg.AddOffsetsToTxnResponse)
		if answer.ErrorCode != 0 {
			return
		}
		r.begin(asked.TransactionalID, asked.ProducerID, asked.ProducerEpoch)
		r.locked(func() {
			if running := r.transactions[asked.TransactionalID]; running != nil && running.hasOffsets {
				answer.ErrorCode = kerr.UnknownServerError.Code
			}
		})
	}
}

func (r *Redpanda) produce(request kmsg.Request) func(kmsg.Response) {
	if id := request.(*kmsg.ProduceRequest).TransactionID; id != nil {
		r.count(*id, kmsg.Produce)
	}
	return nil
}

// commitOffsets has Redpanda's error for a group that is not in the transaction.
func (r *Redpanda) commitOffsets(request kmsg.Request) func(kmsg.Response) {
	id := request.(*kmsg.TxnOffsetCommitRequest).TransactionalID
	r.count(id, kmsg.TxnOffsetCommit)
	return func(answer kmsg.Response) {
		r.state.Lock()
		defer r.state.Unlock()
		for _, t := range answer.(*kmsg.TxnOffsetCommitResponse).Topics {
			for i, p := range t.Partitions {
				if p.ErrorCode == kerr.InvalidTxnState.Code {
					t.Partitions[i].ErrorCode = kerr.InvalidProducerEpoch.Code
				} else if p.ErrorCode == 0 && r.transactions[id] != nil {
					r.transactions[id].hasOffsets = true
				}
			}
		}
	}
}

// end delays the group's marker during a rebalance. Offsets stay unstable and transactions wait meanwhile.
func (r *Redpanda) end(request kmsg.Request) func(kmsg.Response) {
	asked := request.(*kmsg.EndTxnRequest)
	r.count(asked.TransactionalID, kmsg.EndTxn)
	r.state.Lock()
	defer r.state.Unlock()
	if running := r.transactions[asked.TransactionalID]; running != nil && running.epoch == asked.ProducerEpoch {
		delete(r.transactions, asked.TransactionalID)
		if running.hasOffsets && r.rebalancing {
			r.markerAt = time.Now().Add(markerDelay)
		}
	}
	return nil
}

func (r *Redpanda) rebalance(request kmsg.Request) func(kmsg.Response) {
	r.locked(func() { r.rebalancing = true })
	if request.Key() == kmsg.JoinGroup.Int16() {
		return nil
	}
	return func(kmsg.Response) { r.locked(func() { r.rebalancing = false }) }
}

func (r *Redpanda) fetchOffsets(request kmsg.Request) func(kmsg.Response) {
	if !request.(*kmsg.OffsetFetchRequest).RequireStable || r.untilMarker() <= 0 {
		return nil
	}
	return func(answer kmsg.Response) {
		for _, group := range answer.(*kmsg.OffsetFetchResponse).Groups {
			for _, t := range group.Topics {
				for i := range t.Partitions {
					t.Partitions[i].ErrorCode = kerr.UnstableOffsetCommit.Code
				}
			}
		}
	}
}

func (r *Redpanda) untilMarker() (left time.Duration) {
	r.locked(func() { left = time.Until(r.markerAt) })
	return left
}

func (r *Redpanda) sleep(d time.Duration) {
	select {
	case <-time.After(max(d, 0)):
	case <-r.t.Context().Done():
	}
}
