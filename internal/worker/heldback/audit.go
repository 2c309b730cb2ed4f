package heldback

import (
	"context"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// Audit is the topic that records who changed what.
type Audit struct {
	topic   topics.Topic
	checker *checker
}

// Prepare returns nil if the topic accepts the record of a change. The first call creates the topic, because an application that nobody changes
// needs none. Prepare asks the brokers, so the loop must not call it.
//
// Prepare returns as soon as ctx is done. That takes a goroutine, because a request of the Kafka client waits behind others on a connection
// that hangs.
func (a *Audit) Prepare(ctx context.Context) error {
	ready := make(chan error, 1)
	go func() { ready <- a.checkOrCreate(ctx) }()
	select {
	case err := <-ready:
		return err
	case <-ctx.Done():
		return fmt.Errorf("nothing was changed: the brokers did not report in time whether topic %s accepts a record: %w", a.topic.Name, ctx.Err())
	}
}

func (a *Audit) checkOrCreate(ctx context.Context) error {
	name := a.topic.Name
	_, err := a.checker.check(ctx, name, []byte{})
	switch {
	case err == nil:
		return nil
	case !isUnknownTopic(err):
		return fmt.Errorf("nothing was changed: each change leaves a record in topic %s, which accepts none: %w", name, err)
	}
	if err := topics.CreateOnDemand(ctx, a.checker.admin, a.topic); err != nil {
		return fmt.Errorf("nothing was changed: each change leaves a record in topic %s, which cannot be created: "+
			"create it yourself, with one partition, or allow this worker to: %w", name, err)
	}
	a.checker.catalog.Forget(name)
	return nil
}
