package protocol

import (
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol/protofield"
)

// LargestState gives the name of the state that takes most of a request, of either Generation, and its bytes there; 0: the request has
// none.
func LargestState(request []byte) (name string, bytes int) {
	for _, batch := range fieldsOf(request, invocationBatch) {
		for _, s := range fieldsOf(batch, 2) {
			if names := fieldsOf(s, 1); len(s) > bytes && len(names) > 0 {
				name, bytes = string(names[0]), len(s)
			}
		}
	}
	return name, bytes
}

// fieldsOf gives the occurrences of a length-delimited field, up to where the message is malformed.
func fieldsOf(b []byte, num protowire.Number) (all [][]byte) {
	for f := range protofield.UntilDamage(b) {
		if f.IsBytes(num) {
			all = append(all, f.Value)
		}
	}
	return all
}
