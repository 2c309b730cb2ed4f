package main

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/statefun-kafka/statefun-kafka/test/harness/timed"
)

// rightsRevoked takes each right of the workers away for some seconds. No worker starts meanwhile, because a start without rights is refused.
func rightsRevoked(h *hazard) {
	r := h.run
	ingresses := []string{r.topic("in"), r.topic("side"), r.topic(timed.Payments), r.topic(timed.Narrow)}
	rights := []struct {
		name      string
		resources func() *kadm.ACLBuilder
		operation kadm.ACLOperation
	}{
		{"own topics", func() *kadm.ACLBuilder { return kadm.NewACLs().Topics(r.topic("changelog"), r.topic("mailbox")) }, kadm.OpAll},
		{"group", func() *kadm.ACLBuilder { return kadm.NewACLs().Groups(r.id) }, kadm.OpAll},
		{"transactional ids", func() *kadm.ACLBuilder { return kadm.NewACLs().TransactionalIDs(r.id) }, kadm.OpAll},
		// The suite is the same user as the workers, and goes on writing the ingress and reading the egress.
		{"ingress", func() *kadm.ACLBuilder { return kadm.NewACLs().Topics(ingresses...) }, kadm.OpRead},
		{"egress", func() *kadm.ACLBuilder { return kadm.NewACLs().Topics(r.out) }, kadm.OpWrite},
	}
	h.withAll(func(f *fleet, running []*slot) {
		for _, s := range running {
			f.awaitReady(h.ctx, s)
		}
		defer r.cluster.disturb()()
		for _, i := range h.random.Perm(len(rights)) {
			right := rights[i]
			// Kafka allows everything on a resource only for as long as the resource has no ACL.
			allowed := right.resources().ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:*").AllowHosts("*").Operations(kadm.OpAll)
			denied := right.resources().ResourcePatternType(kadm.ACLPatternPrefixed).Deny("User:*").DenyHosts("*").Operations(right.operation)
			r.check(r.cluster.createACLs(h.ctx, allowed))
			r.check(r.cluster.createACLs(h.ctx, denied))
			h.note("no right to the %s", right.name)
			h.pause(2*time.Second, 4*time.Second)
			r.check(r.cluster.deleteACLs(h.ctx, denied))
			h.pause(500*time.Millisecond, time.Second)
		}
	})
}

func (c *cluster) createACLs(ctx context.Context, acls *kadm.ACLBuilder) error {
	return c.persist(ctx, func(ctx context.Context) error {
		results, err := c.admin.CreateACLs(ctx, acls)
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
}

func (c *cluster) deleteACLs(ctx context.Context, acls *kadm.ACLBuilder) error {
	return c.persist(ctx, func(ctx context.Context) error {
		results, err := c.admin.DeleteACLs(ctx, acls)
		for _, result := range results {
			err = errors.Join(err, result.Err)
		}
		return err
	})
}
