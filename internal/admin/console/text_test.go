package console

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

func TestNumbersAndTimesAsPeopleWriteThem(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{number(0), "0"}, {number(999), "999"}, {number(1000), "1,000"}, {number(int64(-1234567)), "-1,234,567"},
		{one(1, "message", "messages"), "1 message"}, {one(0, "message", "messages"), "0 messages"}, {one(2500, "message", "messages"), "2,500 messages"},
		{size(1), "1 byte"}, {size(9999), "9,999 bytes"}, {size(10_000), "10 kB"}, {size(12_345_678), "12 MB"},
		{duration(time.Millisecond), "0 s"}, {duration(119 * time.Second), "119 s"}, {duration(2 * time.Minute), "2 min"},
		{duration(3 * time.Hour), "3 h"}, {duration(50 * time.Hour), "2 days"},
		{rounded(0), "0"}, {rounded(.25), "0.2"}, {rounded(3), "3"}, {rounded(1234.5), "1,235"},
		{seconds(0), "–"}, {seconds(.0042), "4.2 ms"}, {seconds(.25), "250 ms"}, {seconds(2), "2.0 s"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}

func TestTimesFromNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for _, tt := range []struct{ got, want string }{
			{ago(now.Add(-90 * time.Second)), "90 s"}, {until(now.Add(90 * time.Second)), "in 90 s"}, {until(now.Add(time.Millisecond)), "in 1 s"}, {until(now), "now"},
			{until(now.AddDate(300, 0, 0)), "in 300 years"},
		} {
			if tt.got != tt.want {
				t.Errorf("got %q, want %q", tt.got, tt.want)
			}
		}
	})
}

func TestIDsAndValuesAsPeopleReadThem(t *testing.T) {
	long := strings.Repeat("é", 300)
	for _, tt := range []struct{ got, want string }{
		{shownID("  é b "), "␣␣é b␣"}, {shownID(" "), "␣"},
		{shownID(""), "(empty)"}, {shownID("a\tb\n\x7f"), "a␉b␊␡"}, {shownID(long), strings.Repeat("é", 200) + "…"},
		{brief(long), strings.Repeat("é", 100) + "…"}, {brief("x" + long), "x" + strings.Repeat("é", 99) + "…"}, {cut(long), long},
		{short("shop/cart"), "shop/cart"}, {short("com.example.shop/shopping-cart"), "…mple.shop/shopping-cart"},
		{shownValue(control.Value{Text: "12", Size: 4, Bytes: []byte{1}}), "12"},
		{shownValue(control.Value{Size: 2, Bytes: []byte{0, 0xff}}), "base64:AP8="}, {shownValue(control.Value{Size: 2}), ""},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}

// What browsers change in a field is sent as a query.
func TestFieldsKeepAnyText(t *testing.T) {
	const odd = "\r\n\x00&=é"
	sent, err := url.ParseQuery(fields("id", odd, "match", nil))
	if err != nil || sent.Get("id") != odd || sent.Has("match") {
		t.Errorf("%q, %v", sent, err)
	}
	for text, want := range map[string]bool{"a\nb": false, "a\r\nb": true, "\x00": true} {
		if lossy(text) != want {
			t.Errorf("%q is changed by a form: %v", text, !want)
		}
	}
}
