package audit

import (
	"maps"
	"slices"
)

// CheckRestore compares the stores of the evidence, which a worker has restored on an empty disk, with the newest folder of each partition.
// That worker writes rows of its own, so the folder first gets the records that the changelog has between the two positions.
func CheckRestore(e Evidence, folders []Store) (r Report) {
	newest := map[int32]Store{}
	for _, s := range folders {
		if s.Position >= newest[s.Partition].Position {
			newest[s.Partition] = s
		}
	}
	for p := range e.Partitions {
		at := slices.IndexFunc(e.Stores, func(s Store) bool { return s.Partition == p })
		folder, known := newest[p]
		if at < 0 || !known {
			r.violate(RuleRestore, "partition %d is on the restored disk: %v, and in a folder: %v", p, at >= 0, known)
			continue
		}
		restored, want := e.Stores[at], rows{}
		maps.Copy(want, folder.Rows)
		for _, row := range e.Changelog {
			if row.Partition == p && folder.Position <= row.Offset && row.Offset < restored.Position {
				want.apply(row)
			}
		}
		r.StoredRows += len(restored.Rows)
		r.compare(RuleRestore, restored, want, "the folder of "+folder.Worker)
	}
	return r
}
