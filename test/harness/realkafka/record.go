package realkafka

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// record runs the broker once to make the class archive, with the classes that it needs for the start and for what tests do. A JVM that cannot
// make one costs speed, nothing else.
func record(ctx context.Context, version string, found install) error {
	found.recording = found.archive
	b, err := start(ctx, Options{Version: version}, found)
	if err != nil {
		return fmt.Errorf("start Kafka %s for the first time: %w", version, err)
	}
	_ = exercise(ctx, b) // what is missing in the archive comes from the jars
	if err := b.current().Signal(syscall.SIGTERM); err != nil {
		return err
	}
	b.current().EndsWithin(startLimit) // it writes the archive now, which takes longer than a stop may
	return b.Stop()
}

// exercise consumes a record and produces another in one transaction, as workers do.
func exercise(ctx context.Context, b *Broker) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopics(ctx, 2, 1, nil, "in", "out"); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: "in", Value: []byte("x")}).FirstErr(); err != nil {
		return err
	}
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID("id"), kgo.ConsumerGroup("group"), kgo.ConsumeTopics("in"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer session.Close()
	if err := session.PollFetches(ctx).Err0(); err != nil {
		return err
	}
	if err := session.Begin(); err != nil {
		return err
	}
	err = session.ProduceSync(ctx, &kgo.Record{Topic: "out", Value: []byte("x")}).FirstErr()
	_, ended := session.End(ctx, kgo.TryCommit)
	_, described := admin.DescribeTopicConfigs(ctx, "in")
	_, listed := admin.ListEndOffsets(ctx, "out")
	return errors.Join(err, ended, described, listed)
}
