package main

import (
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
)

// An answer may lack a part of the application: a worker does not answer, or nobody has a partition. The command then prints the
// rest and ends with exitPartly.

// complete is nil if every worker has answered. The output has the rest already.
func complete(missing []adminapi.Missing) error {
	if len(missing) == 0 {
		return nil
	}
	var texts []string
	for _, m := range missing {
		texts = append(texts, m.String())
	}
	return asPrinted(&failure{Title: "Not complete", Detail: "this is not the whole application: " + strings.Join(texts, "; "), ExitCode: exitPartly})
}
