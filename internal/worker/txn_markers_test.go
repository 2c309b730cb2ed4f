package worker

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// markersLab has a worker that has put out 1:a, and may not write markers itself. No transaction ends by its time-out.
func markersLab(t *testing.T, version string) *lab {
	l := newLab(t, setting{partitions: 1, version: version, change: func(c *Config) { c.TransactionTimeout = 15 * time.Minute }}, echo)
	l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.WriteTxnMarkers}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	l.up()
	l.put("in", 0, "K", "a")
	l.expect("K", "1:a")
	return l
}

// commitWithoutMarkers lets the worker commit the record b.
func (l *lab) commitWithoutMarkers() *lostMarkers {
	m := l.loseMarkers(true)
	l.put("in", 0, "K", "b")
	l.until("the markers are lost", m.reports(cluster.StateCompleteCommit))
	return m
}

func TestAnIdleWorkerEndsACommitWithoutMarkers(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.commitWithoutMarkers()
		l.expect("K", "1:a", "2:b")
		l.says("left out the marker", "topic=out", "committed=true")
		l.until("the markers of output and changelog are counted", func() bool { return l.metric("statefun_worker_missing_markers_total") == 2 })
	})
}

func TestAWorkerThatMayWriteMarkersNeedsNoTransactionForThem(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := newLab(t, setting{partitions: 1, version: version, change: longSession}, echo)
		l.up()
		m := l.commitWithoutMarkers()
		m.do(func() { m.stalled = true })
		l.expect("K", "1:b")
	})
}

// The embedded broker has no topic of offsets, as a user without the right to it sees none.
func TestOffsetsGetTheirMarkerWithoutALookIntoTheirTopic(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeProducers}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		l.commitWithoutMarkers()
		l.until("the offsets are committed", func() bool { return l.groupOffset("in", 0) == 2 })
	})
}

func TestAnAbortWithoutMarkersIsNotCommittedByALaterTransaction(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.loseMarkers(false)
		l.put("in", 0, "K", "b")
		l.expect("K", "1:a", "2:b")
		l.put("in", 0, "K", "c")
		l.expect("K", "1:a", "2:b", "3:c")
		l.says("left out the marker", "topic=out", "committed=false")
	})
}

func TestACommitWithoutMarkersIsNotAbortedByALaterTransaction(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.commitWithoutMarkers()
		l.put("in", 0, "K", "c")
		l.until("the other id has committed", func() bool { return l.groupOffset("in", 0) == 3 })
		refusal := l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.UnknownServerError, Count: 1})
		defer refusal.Remove()
		l.put("in", 0, "K", "d")
		l.says("transaction aborted")
		l.expect("K", "1:a", "2:b", "3:c", "4:d")
	})
}

// The next owner has no disk, so nothing tells it the egress topic. The first worker dies at each step of writing the markers.
func TestTheNextOwnerEndsACommitWithoutMarkers(t *testing.T) {
	for _, name := range []string{"w1", "w2"} {
		for _, diesIn := range []string{cluster.StateCompleteCommit, cluster.StateEmpty, cluster.StateOngoing} {
			t.Run(name+" after "+diesIn, func(t *testing.T) {
				bothProtocols(t, func(t *testing.T, version string) {
					l := markersLab(t, version)
					m := l.commitWithoutMarkers()
					m.do(func() { m.stalled = true })
					l.until("the id is "+diesIn, m.reports(diesIn))
					l.kill()
					m.do(func() { m.stalled = false })
					next := l.beside(name)
					next.up()
					next.put("in", 0, "K", "c")
					next.expect("K", "1:a", "2:b", "3:c")
				})
			})
		}
	}
}

// delayNote holds back the InitProducerId with which the worker begins to write a missing commit marker.
func (l *lab) delayNote() *lostMarkers {
	m := l.commitWithoutMarkers()
	m.do(func() { m.delaysInit = true })
	l.until("the request is held back", func() (is bool) {
		m.do(func() { is = m.delayed != nil })
		return is
	})
	return m
}

func TestALateInitProducerIDIsWaitedFor(t *testing.T) {
	for name, successor := range map[string]string{"by its sender": "", "after a restart": "w1", "by another worker": "w2"} {
		t.Run(name, func(t *testing.T) {
			bothProtocols(t, func(t *testing.T, version string) {
				l := markersLab(t, version)
				m := l.delayNote()
				if successor != "" {
					l.kill()
					l = l.beside(successor)
					l.start()
				}
				time.Sleep(2 * patience)
				m.do(func() {
					if m.aborting {
						t.Fatal("the late request has aborted committed records")
					}
				})
				l.reports("could not make sure that a transaction has ended")
				l.says("InitProducerId may still be on its way", "Alter on the cluster")
				m.do(func() {
					m.initialize(m.delayed)
					m.delayed = nil
				})
				l.put("in", 0, "K", "c")
				l.expect("K", "1:a", "2:b", "3:c")
			})
		})
	}
}

func TestALostInitProducerIDIsRepeatedWhenBrokersHaveClosedItsConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		l := markersLab(t, "v4.1")
		m := l.delayNote()
		time.Sleep(11 * time.Minute)
		m.do(func() { m.delayed = nil })
		time.Sleep(2 * time.Minute)
		l.expect("K", "1:a", "2:b")
	})
}

func TestAWorkerKnowsItsClaimWithoutAnAnswer(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		m := l.commitWithoutMarkers()
		m.do(func() { m.mutesClaim = true })
		l.expect("K", "1:a", "2:b")
	})
}

func TestAWorkerThatLosesTheClaimSendsNoInitProducerID(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		m := l.commitWithoutMarkers()
		m.do(func() { m.hasRival = true })
		l.says("InitProducerId may still be on its way")
		l.until("the id is untouched", m.reports(cluster.StateCompleteCommit))
	})
}

// No claim holds back an earlier version, or a request that was sent before the commit.
func TestAnAbortOfCommittedRecordsIsLogged(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		m := l.commitWithoutMarkers()
		m.do(func() { m.delayed = kmsg.NewPtrInitProducerIDRequest() })
		l.says("level=ERROR", "committed records are lost", "topic=", "partition=0", "offset=")
	})
}

func TestAnOutcomeThatWasErasedIsNotGuessed(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		m := l.commitWithoutMarkers()
		l.kill()
		m.do(func() { m.status.State = cluster.StateEmpty })
		l.start()
		l.says("could not make sure", "no longer knows whether it was committed")
		time.Sleep(patience)
		l.reports("could not make sure that a transaction has ended")
		if p := l.cluster.PartitionInfo("out", 0); p.LastStableOffset == p.HighWatermark {
			t.Errorf("the transaction was ended: %+v", p)
		}
	})
}

func TestAPartitionThatGivesNoAnswerCostsAnIDAndHoldsUpNothing(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.settled()
		away := l.withoutLeader("out")
		l.describeCommits()
		l.kill()
		l.up()
		l.says("continuing under another transactional id", "app-w1-2", "topic out partition 0")
		l.put("in", 0, "K", "b") // from now on the worker knows that the topic is the application's
		time.Sleep(2 * patience)
		l.reports("could not make sure that a transaction has ended", "topic out")
		away.Remove()
		l.expect("K", "1:a", "2:b")
		l.recovers()
	})
}

func TestWorkGoesOnWhereProducersMayNotBeDescribed(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		l.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeProducers}, Err: kerr.TopicAuthorizationFailed, Count: -1})
		l.commitWithoutMarkers()
		l.says("allow Read on the topic", "topic=out")
		l.put("in", 0, "K", "c")
		l.until("the next record is committed", func() bool { return l.groupOffset("in", 0) == 3 })
	})
}

func TestARunningWorkerWaitsForTheRightToItsTransactionalIDs(t *testing.T) {
	bothProtocols(t, func(t *testing.T, version string) {
		l := markersLab(t, version)
		denied := l.cluster.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.TxnOffsetCommit, kmsg.InitProducerID, kmsg.DescribeTransactions}, Err: kerr.TransactionalIDAuthorizationFailed, Count: -1,
		})
		l.put("in", 0, "K", "b")
		l.stopped("TRANSACTIONAL_ID_AUTHORIZATION_FAILED")
		denied.Remove()
		l.expect("K", "1:a", "2:b")
		l.recovers()
	})
}
