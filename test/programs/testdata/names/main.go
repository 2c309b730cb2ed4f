// Command names names each type of package module that commit 3fec4ed has in the packages protocol and wording.
package main

import (
	"fmt"
	"log"
	"time"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/protocol"
	"github.com/statefun-kafka/statefun-kafka/wording"
)

func main() {
	var reader wording.Reader = wording.Programmer
	m, err := module.Load([]string{"module.yaml"}, module.Options{Reader: reader})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(m.Reader == wording.User, m.Reader.Name(wording.Setting{}))

	function, err := protocol.ParseTypeName("shop/cart")
	if err != nil {
		log.Fatal(err)
	}
	var targets []protocol.TypeName = m.Ingresses[0].Topics[0].Targets
	fmt.Println(targets, module.Pattern{Namespace: "shop"}.Matches(function), module.OwnTopic("shop", protocol.TypeName{Namespace: "shop", Name: "orders"}))

	endpoint := m.Endpoints[0]
	for _, mode := range []protocol.ExpireMode{protocol.ExpireNone, protocol.ExpireAfterWrite, protocol.ExpireAfterInvoke} {
		endpoint.States = append(endpoint.States, protocol.StateSpec{Name: mode.String(), Type: protocol.UnsetType, Mode: mode, ExpireAfter: time.Hour})
	}
	if endpoint.Generation == protocol.Generation2 || endpoint.Generation == protocol.Generation3 {
		call(endpoint.Generation, protocol.Address{Type: function, ID: "ada"})
	}
}

func call(generation protocol.Generation, target protocol.Address) {
	fmt.Println(generation.AppendRequest(nil, target, []protocol.StateValue{{Name: "items"}}, nil))
	var answer protocol.Answer
	answer, err := generation.ParseAnswer(nil)
	if err != nil {
		log.Fatal(err)
	}
	show(answer.Mutations, answer.Messages, answer.Delayed, answer.Egresses)
}

func show(mutations []protocol.Mutation, messages []protocol.Message, delayed []protocol.DelayedMessage, egresses []protocol.EgressMessage) {
	fmt.Println(mutations, messages, delayed, egresses)
}
