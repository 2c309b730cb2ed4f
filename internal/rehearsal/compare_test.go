package rehearsal

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// effects writes the keys of a line from a short form: "state NAME VALUE", "send ID VALUE", "after DELAY TOKEN VALUE", "cancel TOKEN" and
// "record KEY VALUE", with semicolons between them.
func effects(short string) string {
	lists := map[string][]string{}
	for effect := range strings.SplitSeq(short, ";") {
		var key, text string
		switch w := strings.Fields(effect); {
		case len(w) == 0:
			continue
		case w[0] == "state":
			key, text = "writes", fmt.Sprintf(`{"state":%q,"type":"a/t","value":%s}`, w[1], w[2])
		case w[0] == "proto":
			key, text = "writes", fmt.Sprintf(`{"state":%q,"type":"type.googleapis.com/M","bytes":%q}`, w[1], w[2])
		case w[0] == "send":
			key, text = "messages", fmt.Sprintf(`{"function":"a/to","id":%q,"type":"a/t","value":%s}`, w[1], w[2])
		case w[0] == "after":
			key, text = "delayed", fmt.Sprintf(`{"function":"a/to","id":"x","delay":%q,"token":%q,"type":"a/t","value":%s}`, w[1], w[2], w[3])
		case w[0] == "forget":
			key, text = "delayed", `{"forget":true}`
		case w[0] == "tombstone":
			key, text = "records", `{"egress":"a/out","type":"statefun.kafka/Tombstone","topic":"t","key":"k","value":""}`
		case w[0] == "cancel":
			key, text = "delayed", fmt.Sprintf(`{"cancel":%q}`, w[1])
		default:
			key, text = "records", fmt.Sprintf(`{"egress":"a/out","topic":"t","key":%q,"value":%s}`, w[1], w[2])
		}
		lists[key] = append(lists[key], text)
	}
	keys := ""
	for key, list := range lists {
		keys += fmt.Sprintf(`,%q:[%s]`, key, strings.Join(list, ","))
	}
	return keys
}

// answered is a call that had these effects at a time.
func answered(t *testing.T, short string, at time.Time) *result {
	line := `{"function":"a/f","id":"x","inputs":[{"type":"a/t","value":1}]` + effects(short) + "}"
	return &result{answer: mustRead(t, line).Answer, began: at, ended: at}
}

// compared gives what is found and what is ignored between an old answer and two new ones, eight days later.
func compared(t *testing.T, before, first, second, ignore string) []string {
	then, today := time.Date(2026, 3, 1, 10, 0, 4, 0, time.UTC), time.Date(2026, 3, 9, 12, 30, 0, 0, time.UTC)
	asked, _ := askedToIgnore(strings.Fields(ignore))
	got := comparison{before: answered(t, before, then), now: []*result{answered(t, first, today), answered(t, second, today)}, asked: asked}
	got.call(mustRead(t, `{"function":"a/f","id":"x","partial":true,"states":[{"state":"old","type":"a/t","value":1}]}`).States)
	return slices.Concat(
		mapped(got.found, func(f finding) string { return fmt.Sprintf("%s %s: %s > %s", f.kind, f.where, f.before, f.now) }),
		mapped(got.ignored, func(i ignoring) string { return fmt.Sprintf("%s %s", i.reason, i.where) }))
}

func TestWhatIsADifference(t *testing.T) {
	proto := func(b string) string { return "proto s " + base64.StdEncoding.EncodeToString([]byte(b)) }
	for _, c := range []struct{ name, before, first, second, ignore, want string }{
		{name: "spelling of JSON", before: `state s {"a":1.0,"b":2}`, first: `state s {"b":2,"a":1}`},
		{name: "the same value written again", before: `state old 1`, first: ``},
		{name: "long numbers", before: `state s [1234567890123456789]`, first: `state s [1234567890123456788]`,
			want: "state s: 1234567890123456789 > 1234567890123456788"},
		{name: "no longer written", before: `state old 2`, first: ``, want: "state old: 2 > 1"},
		{name: "deleted", before: ``, first: `state old null`, want: "state old: 1 > nothing"},
		{name: "another type", before: `state s 1`, first: proto("\x08\x01"), want: "state-type s: a/t > type.googleapis.com/M"},
		{name: "beside noise", before: `state s {"id":1,"l":[{"n":1}]}`, first: `state s {"id":2,"l":[{"n":"1"}]}`, second: `state s {"id":3,"l":[{"n":"1"}]}`,
			want: `state s.l.n: 1 > "1"; unsteady s.id`},
		{name: "beside noise in a text", before: `state s "id1,pay,5"`, first: `state s "id2,pay,500"`, second: `state s "id3,pay,500"`,
			want: "state s: id1,pay,5 > id2,pay,500; unsteady s"},
		{name: "only noise in a text", before: `state s "id1,pay,5,1772359204"`, first: `state s "id2,pay,5,1773059400"`, second: `state s "id3,pay,5,1773059400"`,
			want: "unsteady s"},
		{name: "a text with noise in place of JSON", before: `state s {"pay":5}`, first: `state s "id2,pay,5"`, second: `state s "id3,pay,5"`,
			want: `state s: {"pay":5} > id2,pay,5; unsteady s`},
		{name: "in protobuf", before: proto("\x08\x01\x12\x02\x08\x05"), first: proto("\x08\x02\x12\x02\x08\x06"), second: proto("\x08\x03\x12\x02\x08\x06"),
			want: "state s.2.1: 5 > 6; unsteady s.1"},
		{name: "in a string", before: `send x {"b":"[1,5]"}`, first: `send x {"b":"[2,6]"}`, second: `send x {"b":"[3,6]"}`,
			want: "message-changed a/to.b: 5 > 6; unsteady a/to.b"},
		{name: "a new random field", before: `state s {}`, first: `state s {"id":2}`, second: `state s {"id":3}`, want: "state s.id: nothing > 2"},
		{name: "random keys", before: `state s {"k1":1}`, first: `state s {"k2":1}`, second: `state s {"k3":1}`, want: "unsteady s.*"},
		{name: "a changed value under a random key", before: `state s {"k1":{"n":1}}`, first: `state s {"k2":{"n":2}}`, second: `state s {"k3":{"n":2}}`,
			want: "state s.*.n: 1 > 2; unsteady s.*"},
		{name: "a further random key", before: `state s {}`, first: `state s {"k2":1}`, second: `state s {"k3":1}`,
			want: `state s.*: {} > {"k2":1}; unsteady s.*`},
		{name: "a lost element among noise", before: `state s [1,2]`, first: `state s [3]`, second: `state s [4]`, want: "state s: [1,2] > [3]; unsteady s"},
		{name: "a random length", before: `state s [1,2]`, first: `state s [3]`, second: `state s []`, want: "unsteady s"},
		{name: "another form around noise", before: `state s {"o":{"id":1},"id":1}`, first: `state s {"o":[2],"id":"b"}`, second: `state s {"o":[3],"id":"c"}`,
			want: `state s.id: 1 > "b"; state s.o: {"id":1} > [2]; unsteady s.id; unsteady s.o`},
		{name: "random bytes that look like protobuf", before: proto("\x08\x01"), first: proto("\xff\x01"), second: proto("\xff\x02"), want: "unsteady s"},
		{name: "a lost key beside an occasional one", before: `state s {"a":1}`, first: `state s {"b":1}`, second: `state s {}`,
			want: "state s.a: 1 > nothing; unsteady s.b"},
		{name: "coarse times", before: `state s {"day":"2026-03-01","at":1772359200}`, first: `state s {"day":"2026-03-09","at":1773059400}`,
			want: "clock s.at; clock s.day"},
		{name: "the clock in place of an older time", before: `state s "2026-02-01"`, first: `state s "2026-03-09"`, want: "state s: 2026-02-01 > 2026-03-09"},
		{name: "the clock in another unit", before: `state s 1772359204`, first: `state s 1773059400000`, want: "state s: 1772359204 > 1773059400000"},
		{name: "asked", before: `state s {"a":{"x":1},"ab":1}`, first: `state s {"a":{"x":2},"ab":2}`, ignore: "*.a", want: "state s.ab: 1 > 2; asked s.a.x"},
		{name: "asked by kind", before: `send x 1;send x 2`, first: `send x 2;send x 1`, ignore: "order", want: "asked a/to"},
		{name: "a kind is no place", before: `state order 1`, first: `state order 2`, ignore: "order", want: "state order: 1 > 2"},
		{name: "a place is no kind", before: `state records 1;record k 1`, first: `state records 2`, ignore: "record*",
			want: "record-missing a/out/t: key k 1 > ; asked records"},
		{name: "a type cannot be ignored", before: `state s 1`, first: proto("\x08\x01"), ignore: "*", want: "state-type s: a/t > type.googleapis.com/M"},
		{name: "missing among noise", before: `send x {"id":1,"n":1};send x {"id":2,"n":2}`, first: `send x {"id":3,"n":2}`, second: `send x {"id":4,"n":2}`,
			want: `message-missing a/to: id x {"id":1,"n":1} > ; unsteady a/to.id`},
		{name: "added", before: `record k 1`, first: `record k 0;record k 1`, want: "record-added a/out/t:  > key k 0"},
		{name: "another receiver", before: `send x 1`, first: `send y 1`, want: "message-changed a/to:id: x > y"},
		{name: "random receivers", before: `send a 1;record b 1`, first: `send c 1;record d 1`, second: `send e 1;record f 1`,
			want: "unsteady a/to:id; unsteady a/out/t:key"},
		{name: "order among noise", before: `send x [1,1];send x [2,2]`, first: `send x [3,2];send x [4,1]`, second: `send x [5,2];send x [6,1]`,
			want: "order a/to: id x [1,1] > id x [2,2]; unsteady a/to"},
		{name: "order of two receivers", before: `send x 1;send y 2;record a 1;record b 2`, first: `send y 2;send x 1;record b 2;record a 1`},
		{name: "random order", before: `send x 1;send x 2`, first: `send x 2;send x 1`, second: `send x 1;send x 2`, want: "unsteady a/to"},
		{name: "a shifted count is no order", before: `send x 1;send x 2`, first: `send x 2;send x 3`, want: "message-changed a/to: 1 > 3"},
		{name: "another delay", before: `after 1s t 1`, first: `after 2s t 1`, want: "delayed-changed a/to:delay: 1s > 2s"},
		{name: "cancelled too late", before: `cancel t;after 1s t 1`, first: `after 1s t 1;cancel t`, want: "delayed-changed a/to:cancelled: false > true"},
		{name: "not forgotten", before: `forget`, first: ``, want: "delayed-missing forget: the address > "},
		{name: "empty in place of a tombstone", before: `tombstone`, first: `record k ""`, want: `record-changed a/out/t: nothing > ""`},
		{name: "not cancelled", before: `cancel t`, first: ``, want: "delayed-missing cancellation: token t > "},
	} {
		lines := compared(t, c.before, c.first, cmp.Or(c.second, c.first), c.ignore)
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestTimesOfSeveralWordsAreNoise(t *testing.T) {
	then, today := time.Date(2025, 12, 28, 9, 0, 4, 0, time.UTC), time.Date(2026, 3, 9, 12, 30, 0, 0, time.UTC)
	for _, layout := range []string{time.ANSIC, time.RFC1123, time.RFC3339Nano, time.DateTime, "January 2, 2006 3:04:05 PM", "02.01.2006 15:04:05", "1/2/06 15:04:05"} {
		at := func(when time.Time, cents string) any {
			return text("Paid " + cents + " at " + when.Format(layout) + " thanks")
		}
		for cents, want := range map[string]bool{"5": false, "500": true} {
			now := []any{at(today, cents), at(today.Add(2*time.Second), cents)}
			if got := steadyWordsDiffer(at(then, "5"), now, func(string, string) bool { return false }); got != want {
				t.Errorf("%q and %q differ: %v", at(then, "5"), now[0], got)
			}
		}
	}
}

func TestLongTextsAreShownWhereTheyPart(t *testing.T) {
	a, b := excerpts(strings.Repeat("é", 900)+"xa"+strings.Repeat("z", 900), strings.Repeat("é", 900)+"xb")
	if !strings.HasPrefix(a, "…é") || !strings.Contains(a, "xaz") || len(a) > longestShown+3 || !strings.HasSuffix(b, "éxb") {
		t.Errorf("%q and %q", a, b)
	}
}
