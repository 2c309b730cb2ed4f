package controltest

import (
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapkey"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
)

// MapCall is a recorded call with the map "orders", whose keys are integers. It reads 7001 ("tea"),
// 7002 ("<b>milk") and the absent 7003. It makes 7001 "coffee", and deletes 7004 unread.
func MapCall(at protocol.Address, when time.Time) recording.Call {
	key := func(shown string) string {
		stored, _ := mapkey.Parse("int", shown) // these are integers
		return stored
	}
	declared := mapstate.Type("int", "shop/Order")
	view := mapstate.View{
		Entries: []mapstate.Entry{{Key: key("7001"), Value: []byte("tea")}, {Key: key("7002"), Value: []byte("<b>milk")}},
		Covered: []mapstate.Span{{Start: key("7003"), Stop: mapstate.After(key("7003"))}},
	}
	changes := mapstate.Changes{Entries: []mapstate.Entry{{Key: key("7004")}, {Key: key("7001"), Value: []byte("coffee")}}}
	return recording.Call{
		Head: recording.Head{Outcome: recording.Answered, Time: when}, Target: at,
		States: []protocol.StateValue{{Name: "orders", Type: mapstate.ViewTypeOf(declared), Value: view.Append(nil), Present: true}},
		Inputs: []recording.Input{{Argument: protocol.AppendTypedValue(nil, "shop/Ping", nil)}},
		Answer: protocol.Answer{Mutations: []protocol.Mutation{{Name: "orders", Type: mapstate.ChangesTypeOf(declared), Value: changes.Append(nil)}}},
	}
}
