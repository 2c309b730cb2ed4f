package worker

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
)

// auditTopic is the topic that tells who changed what.
type auditTopic struct {
	name   string
	own    *ownTopics
	create func(ctx context.Context) error
}

// refused notes that the topic did not take a record, so that the next change is refused before its transaction is.
func (a *auditTopic) refused(r *kgo.Record, err error) { a.own.refused(r, err) }

func (w *runningWorker) createAuditTopic(ctx context.Context) error {
	t := topics.Audit(w.ApplicationID)
	_, err := topics.CreateTopic(ctx, w.admin, t)
	w.peers.Cluster.Requests.PurgeTopicsFromClient(t.Name) // whoever looked for changes before made it remember that there is no such topic
	return err
}

// prepare sees to it that the topic takes the record of a change. The first one creates it: an application that nobody changes needs none.
// It returns when ctx is done, whatever the brokers do: a request of the Kafka client waits behind others on a connection that hangs.
func (a *auditTopic) prepare(ctx context.Context) error {
	ready := make(chan error, 1)
	go func() { ready <- a.makeReady(ctx) }()
	select {
	case err := <-ready:
		return err
	case <-ctx.Done():
		return fmt.Errorf("nothing was changed: the brokers did not report in time whether topic %s accepts a record: %w", a.name, ctx.Err())
	}
}

func (a *auditTopic) makeReady(ctx context.Context) error {
	_, err := a.own.takes(ctx, a.name, []byte{})
	switch {
	case err == nil:
		return nil
	case !isUnknownTopic(err):
		return fmt.Errorf("nothing was changed: each change leaves a record in topic %s, which accepts none: %w", a.name, err)
	}
	err = a.create(ctx)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("nothing was changed: each change leaves a record in topic %s, which cannot be created: "+
			"create it yourself, with one partition, or allow this worker to: %w", a.name, err)
	}
	a.own.catalog.Forget(a.name)
	return nil
}
