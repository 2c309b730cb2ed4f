package view

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

func TestWhoDoesNotOwnAPartitionSaysWhoDoes(t *testing.T) {
	away := errors.New("the brokers are away")
	for name, test := range map[string]struct {
		here        PartitionStatus
		owner, host string
		err         error
		want        error
	}{
		"it restores the partition":     {here: PartitionStatus{Restoring: true}, want: ErrRestoring},
		"the group has just given it":   {owner: "w1", want: ErrRestoring},
		"another has it":                {owner: "w2", host: "/10.0.0.2", want: &NotOwned{Owner: "w2", Host: "10.0.0.2"}},
		"nobody has it":                 {want: &NotOwned{}},
		"the group does not tell whose": {err: away, want: &NotOwned{Err: away}},
	} {
		r := Reader{
			Worker: "w1", Partitions: 1,
			Inspect: func(context.Context, int32, protocol.TypeName) (PartitionStatus, error) { return test.here, nil },
			Owner:   func(context.Context, int32) (string, string, error) { return test.owner, test.host, test.err },
		}
		_, err := r.Read(t.Context(), functionAt("ada"))
		var got, want *NotOwned
		if errors.As(test.want, &want) {
			want.Address = functionAt("ada")
			if !errors.As(err, &got) || *got != *want {
				t.Errorf("%s: %v, want %v", name, err, want)
			}
		} else if !errors.Is(err, test.want) {
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
	}
}

// The partition was with another worker while it was read. A replay begins with what is old.
func TestWhatWasReadBesideAnotherOwnerDoesNotCount(t *testing.T) {
	store, a := newStore(t), functionAt("ada")
	put := func(value string) {
		row := state.Row{Key: state.ValueKey(a, "count"), Value: state.AppendValue(nil, state.Value{Type: "test/int", Bytes: []byte(value)})}
		if err := store.Apply([]state.Change{{Rows: []state.Row{row}, Position: state.Position{Offset: 1, TopicID: [16]byte{1}}}}); err != nil {
			t.Fatal(err)
		}
	}
	put("old")
	ownership := 0
	r := Reader{Partitions: 1, Store: store, Inspect: func(context.Context, int32, protocol.TypeName) (PartitionStatus, error) {
		if ownership < 2 {
			ownership++
		}
		if ownership == 2 {
			put("new")
		}
		return PartitionStatus{Ownership: ownership}, nil
	}}
	if v, err := r.Read(t.Context(), a); err != nil || string(v.Values["count"].Bytes) != "new" {
		t.Errorf("it has %q, %v", v.Values["count"].Bytes, err)
	}
}

func TestAnExpiredValueIsNotThere(t *testing.T) {
	store, a, now := newStore(t), functionAt("ada"), time.Now()
	var rows []state.Row
	for name, at := range map[string]time.Time{"over": now.Add(-time.Second), "lasts": now.Add(time.Hour)} {
		rows = append(rows,
			state.Row{Key: state.ValueKey(a, name), Value: state.AppendValue(nil, state.Value{Type: "test/int", Bytes: []byte("1")})},
			state.Row{Key: state.ExpiryKey(a, name), Value: state.AppendExpiry(nil, state.Expiry{At: at})})
	}
	if err := store.Apply([]state.Change{{Rows: rows, Position: state.Position{Offset: 1, TopicID: [16]byte{1}}}}); err != nil {
		t.Fatal(err)
	}
	r := Reader{Partitions: 1, Store: store, Inspect: func(context.Context, int32, protocol.TypeName) (PartitionStatus, error) {
		return PartitionStatus{Ownership: 1}, nil
	}}
	v, err := r.Read(t.Context(), a)
	if err != nil || !v.Found || len(v.Values) != 1 || string(v.Values["lasts"].Bytes) != "1" || v.Expires["lasts"].IsZero() {
		t.Errorf("it has %+v, %v", v, err)
	}
}
