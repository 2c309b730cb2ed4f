package cluster

import (
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// The rows of a changelog lie where the number of partitions put them that the application was laid out for. Somebody may have added
// partitions since, as with kafka-topics.sh --alter: then workers look for most ids in another partition, and functions begin again
// without their state.

const (
	// layoutRead is about how many bytes are read at once to find misplaced rows.
	layoutRead = 64 << 10
	// layoutBytes bounds what is read of a partition. Its log begins with the rows that are there for longest.
	layoutBytes = 512 << 10
	// layoutIDs is how many ids are enough to judge a partition: one start in a million is wrong then. A busy id has many rows, so rows
	// tell less.
	layoutIDs = 32
	// layoutShare is the share of misplaced ids, one in so many, from which on partitions were added: half of all ids or more are
	// misplaced then, and a few ids may by chance be less. A stray row must not keep an application from starting.
	layoutShare = 8
	// layoutAtOnce is how many partitions are read at once.
	layoutAtOnce = 16
	// layoutPatience bounds the reading of all partitions. Over a slow link, or above the client's quota, each answer waits for the others.
	layoutPatience = 2 * time.Minute
)

// MisplacedError says that partitions were added to a changelog by hand.
type MisplacedError struct {
	Changelog  string
	Partitions int32
	// Lies is the partition that has a row which belongs to partition Belongs.
	Lies, Belongs int32
}

// Error says what is wrong and what to do.
func (e *MisplacedError) Error() string {
	return "topic " + e.Changelog + " " + e.Found() + ": " + e.Fix()
}

// Found says what is wrong with the topic.
func (e *MisplacedError) Found() string {
	return fmt.Sprintf("was given partitions by hand, as with kafka-topics.sh --alter: "+
		"it has %d now, and partition %d has rows that belong to partition %d, so functions would begin again without their state",
		e.Partitions, e.Lies, e.Belongs)
}

// Fix says what to do.
func (e *MisplacedError) Fix() string {
	return fmt.Sprintf("stop all workers and run statefun-kafka rescale --partitions %d, which puts everything where it belongs", e.Partitions)
}

// CheckLayout looks at the oldest rows of a changelog, and returns MisplacedError if they are not where its number of partitions puts them.
// A record of the number would be simpler, but stored changelogs have none.
//
// Partition 0 was there from the beginning, so it decides if it has enough ids. Then a worker can start while others have no leader. New
// partitions prove nothing: releases without this check may have written to them, and those rows are in their place.
func (c *Client) CheckLayout(ctx context.Context, changelog string, partitions int32) error {
	bounds, err := c.Bounds(ctx, changelog)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, layoutPatience)
	defer cancel()
	check := func(ctx context.Context, p int32) (ids int, err error) {
		first, end, err := bounds.Of(p)
		if err != nil || first >= end {
			return 0, err
		}
		return c.checkPlaces(ctx, changelog, partitions, p, first, end)
	}
	if ids, err := check(ctx, 0); err != nil || ids >= layoutIDs {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(layoutAtOnce)
	for p := int32(1); p < partitions; p++ {
		group.Go(func() error {
			_, err := check(ctx, p)
			return err
		})
	}
	return group.Wait()
}

// checkPlaces judges one partition by its oldest rows, and tells of how many ids they are.
func (c *Client) checkPlaces(ctx context.Context, changelog string, partitions, p int32, at, end int64) (int, error) {
	ids, misplaced := map[int32]bool{}, 0 // by their hashes, or the partitions of sources
	found := &MisplacedError{Changelog: changelog, Partitions: partitions, Lies: p}
	for read := 0; at < end && read < layoutBytes && len(ids) < layoutIDs; read += layoutRead {
		part, err := c.read(ctx, changelog, p, at, layoutRead)
		if err != nil {
			return 0, err
		}
		for _, r := range part.Records {
			if len(r.Key) == 0 {
				continue // no worker wrote it, which whoever restores the partition says
			}
			row := state.Row{Key: r.Key, Value: r.Value}
			id, is, err := state.Owner(row, math.MaxInt32)
			// The position of a source with the same number is in its place whatever the number of partitions.
			if err != nil || !is || ids[id] || id == p && r.Key[0] == state.KindProgress {
				continue
			}
			ids[id] = true
			if owner, _, _ := state.Owner(row, partitions); owner != p {
				misplaced++
				found.Belongs = owner
			}
		}
		if part.Next <= at {
			break
		}
		at = part.Next
	}
	if misplaced > 0 && misplaced*layoutShare >= len(ids) {
		return len(ids), found
	}
	return len(ids), nil
}
