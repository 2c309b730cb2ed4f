// Package changelog is the durable form of the rows of a partition: it writes each as a record and rebuilds a store
// from them.
//
// The changelog is a compacted topic with a partition for each partition of the application. A commit writes the rows
// it changes there, in the same Kafka transaction as everything else it does; only when that has committed are they
// applied to the store on disk. The store may therefore be behind its changelog, and replay closes the distance. A
// crash leaves one of these:
//
//  1. Before the transaction commits. Its records are aborted, by its time-out or by the next owner, and a reader of
//     committed records never sees them. The store has nothing of it. Nothing is to be done.
//
//  2. After the transaction committed, before the store applied it. The store is one transaction behind. Its position
//     says so, and replay begins there.
//
//  3. After the store applied it, before that was flushed. The store has no log of its own, so what is in memory is
//     gone: after the restart it holds all batches up to some one, each with its position, and none later. As 2, only
//     with more to replay.
//
//  4. While a flush writes. The files that it wrote are not part of the store until its manifest names them, in one
//     edit. As 3.
//
//  5. While a replay runs. Each batch of a replay moves the position with its rows, so the next replay goes on where
//     the store stands, by 3. Until the barrier is reached nobody is served from the store, so it does not matter
//     that, for example, a pending row is there whose tombstone is still to be read.
//
//  6. After the barrier row was written, before its replay ends. The changelog ends in a barrier and nothing else of
//     this owner. The next owner writes its own and reads past this one.
//
//  7. While a partition is wiped. The removal of rows and position is one batch as any other: all or nothing, by 3.
//
// So there is no state in which the store is ahead of its changelog or holds a part of a transaction, and no crash
// after which it must be thrown away. What does make it useless is told by Log.Stale: a changelog created anew or cut
// short. The store may then be the last copy of the state, so it is set aside and not wiped.
//
// # Whole copies
//
// Kafka removes records in two ways, under settings that anybody may have changed and changed back. So
// the log itself has to show that a copy is whole:
//
//   - Compaction removes tombstones, and a copy that misses one keeps a deleted row. A copy is therefore
//     continued only while the log has every offset behind its position (CheckTail). Redpanda hides
//     some offsets, so there a copy is also continued if no tombstone can have expired since it caught up.
//   - A read from the start has to pass compacted ranges. It misses a tombstone only if Kafka removes a
//     row that was read, and then that row's tombstone, during the read (CheckFill).
//   - Retention and DeleteRecords remove the start of the log (LacksStart).
//
// A checksum of the live keys would let a copy pass a compacted range. But each written row would need a
// look-up, and released versions would not keep the checksum up to date.
//
// We assume: a Pebble batch is atomic and batches survive in their order (tested in package state); Kafka keeps the
// latest record of a key, and its tombstone for delete.retention.ms at least; records of one partition are applied in
// the order of their offsets, each as often as one likes.
//
// # Sequence numbers
//
// Pending messages, delayed messages and rows of the outbox are ordered by a number in their key. A partition starts to count at the
// changelog offset up to which it was restored, and each number goes with at least one row. So no number is above the offset of its row,
// and those given after the next restore are above all that are in use. A counter in memory would repeat numbers after the loss of a disk;
// a stored one would cost a row in each transaction.
//
// Whoever writes rows into another changelog has to give them new numbers that are never above the offset of their row.
package changelog
