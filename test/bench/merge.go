package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
)

// merge reads what earlier runs wrote with --output json as one report: a machine that is quiet for minutes only can be
// measured in parts. The first report tells machine and time.
func merge(files []string) (report, error) {
	var all report
	for i, path := range files {
		b, err := os.ReadFile(path)
		if err != nil {
			return all, fmt.Errorf("read an earlier report: %w", err)
		}
		var one report
		if err := json.Unmarshal(b, &one); err != nil {
			return all, fmt.Errorf("read the earlier report %s: %w", path, err)
		}
		if i == 0 {
			all = one
			continue
		}
		if max(one.Replicas, 1) != max(all.Replicas, 1) || one.RoundTrip != all.RoundTrip {
			return all, fmt.Errorf("%s has other replicas or another round trip than %s: their results cannot be compared", path, files[0])
		}
		all.Incomplete = cmp.Or(all.Incomplete, one.Incomplete)
		all.Results = append(all.Results, one.Results...)
	}
	all.Goals = all.Results.goals()
	return all, nil
}
