package protocol

import (
	"errors"
	"math"
	"reflect"
	"testing"
)

func someAnswer() *Answer {
	argument := AppendTypedValue(nil, "ex/t", []byte("v"))
	return &Answer{
		Mutations: []Mutation{{Name: "s", Type: "ex/t", Value: []byte{}}},
		Egresses:  []EgressMessage{{Egress: TypeName{"ex", "e"}, Argument: argument}},
		Delayed:   []DelayedMessage{{Delay: math.MaxInt64, Argument: argument}},
	}
}

func TestAnAnswerIsParsedIntoTheListsOfTheOneBefore(t *testing.T) {
	body := AppendAnswer(nil, someAnswer())
	a := someAnswer()
	first := &a.Egresses[0]
	ResetAnswer(a)
	if err := ParseAnswerInto(a, Generation3, body); err != nil || !reflect.DeepEqual(a, someAnswer()) || &a.Egresses[0] != first {
		t.Errorf("got %+v, %v", a, err)
	}
}

func TestARefusedAnswerLeavesNothingBehind(t *testing.T) {
	wrong := someAnswer()
	wrong.Egresses[0].Argument = []byte{0x0a, 9}
	var a Answer
	if err := ParseAnswerInto(&a, Generation3, AppendAnswer(nil, wrong)); !errors.Is(err, ErrAnswer) || SizeAnswer(&a) != SizeAnswer(new(Answer)) {
		t.Errorf("got %+v, %v", a, err)
	}
}

func TestAResetAnswerKeepsOnlyShortListsAndNothingInThem(t *testing.T) {
	a := someAnswer()
	a.Incomplete, a.Messages = true, make([]Message, keptElements+1)
	ResetAnswer(a)
	if a.Incomplete || a.Messages != nil || len(a.Mutations)+len(a.Delayed)+len(a.Egresses) > 0 || a.Egresses[:1][0].Argument != nil {
		t.Errorf("got %+v", a)
	}
}
