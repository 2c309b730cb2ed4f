package operate

import (
	"context"
	"errors"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/task"
)

// stillNeeded selects the expired values that a waiting message of their address will still get.
func (c *Control) stillNeeded(ctx context.Context, a protocol.Address, expired []control.StateValue) (list []control.StateValue, err error) {
	if len(expired) == 0 {
		return nil, nil
	}
	asked := c.ask(ctx, func() {
		var t *task.Task
		t, _, err = c.loop.Owned(c.partitionOf(a))
		for i := 0; i < len(expired) && err == nil; i++ {
			var at time.Time
			at, err = t.Ordering.JudgedAt(a, expired[i].Name, time.Now())
			if at.Before(*expired[i].Expires) {
				list = append(list, expired[i])
			}
		}
	})
	return list, errors.Join(asked, err)
}

// absentOrExpired returns the Match for a new state. A value that has expired is shown nowhere, so it must not stand in the way.
func absentOrExpired(ctx context.Context, w Worker, a protocol.Address, name string) (match string, err error) {
	found, err := w.View(ctx, a)
	if err != nil {
		return "", err
	}
	for _, v := range found.Expired {
		if v.Name == name {
			return v.ETag, nil
		}
	}
	return control.Absent, nil
}
