package module

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func moduleOfText(t *testing.T, text string) (*Module, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load([]string{path}, Options{})
}

func moduleOfTopic(t *testing.T, keys string) (*Module, error) {
	t.Helper()
	return moduleOfText(t, fmt.Sprintf(`{kind: %s, spec: {functions: a/b, urlPathTemplate: "http://h"}}
---
{kind: %s, spec: {id: a/in, address: "h:1", consumerGroupId: a, startupPosition: {type: latest},
  topics: [{targets: [a/b], %s}]}}`, kindEndpointV2, kindIngress, keys))
}

func TestTheIDAndTheTypesOfATopicAreReadAndPrinted(t *testing.T) {
	m, err := moduleOfTopic(t, `topic: t, first: true, id: {field: 'user.k\.id'}, typeFrom: {header: type}, types: {007: a/A, true: a/B, "a: b": a/A}`)
	if err != nil {
		t.Fatal(err)
	}
	text, err := m.YAML()
	if err != nil {
		t.Fatal(err)
	}
	again, err := moduleOfText(t, string(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, got := range []IngressTopic{m.Ingresses[0].Topics[0], again.Ingresses[0].Topics[0]} {
		if !got.First || !slices.Equal(got.ID.Path(), []string{"user", "k.id"}) || got.TypeFrom.Header != "type" || got.OtherTypes != OtherTypesInvalid ||
			!reflect.DeepEqual(got.Types, map[string]string{"007": "a/A", "true": "a/B", "a: b": "a/A"}) {
			t.Errorf("got %+v", got)
		}
	}
}

func TestAnIDOrATypeThatNoRecordCanHaveIsRefused(t *testing.T) {
	const one, many = "topic: t, valueType: a/V, ", "topic: t, typeFrom: {header: h}, "
	for keys, want := range map[string]string{
		one + "id: user":                                            "write id: {field: NAME}",
		one + "id: {}":                                              "needs one of the keys field, keyField or header",
		one + "id: {field: a, heder: b}":                            `unknown key "heder"`,
		one + "id: {field: a, header: b}":                           "keep one",
		one + "id: {field: $.a}":                                    "such as user.id",
		one + "id: {field: 'a[0]'}":                                 "cannot lead into a list",
		one + "id: {field: a..b}":                                   "such as user.id",
		one + "id: {header: 007}":                                   "put it in quotes",
		one + "id: {header: ''}":                                    "must not be empty",
		one + "id: {keyField: a}, keyFormat: long":                  "has no fields",
		one + "id: {field: a}, valueFormat: protobuf":               "use valueFormat: registry",
		one + "id: {field: a}, valueFormat: json, tombstones: null": "a tombstone has no field a",
		one + "otherTypes: skip":                                    "write typeFrom",
		many + "types: {}":                                          "needs the types",
		many + "types: {a: a/A, a: a/B}":                            "given twice",
		many + "types: {a: null}":                                   "must be text",
		many + "types: {'order.*': a/A}":                            "list each type",
		many + "types: {a: a/A}, valueType: a/*":                    "remove one of them",
		many + "types: {a: a/A}, otherTypes: drop":                  "skip or invalid",
		"topic: 'orders-.*', valueType: a/V":                        "list each topic",
	} {
		if _, err := moduleOfTopic(t, keys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}

func TestATableHasToSayWhereReadingBegins(t *testing.T) {
	_, err := moduleOfText(t, `{kind: `+kindIngress+`, spec: {id: a/in, address: "h:1", consumerGroupId: a,
  topics: [{topic: t, valueType: a/V, targets: [], first: true}]}}`)
	if err == nil || !strings.Contains(err.Error(), "write startupPosition: {type: earliest}") {
		t.Errorf("got %v", err)
	}
}

func TestUUIDKeys(t *testing.T) {
	const id, key = "00112233-4455-6677-8899-aabbccddeeff", "\x00\x11\x22\x33\x44\x55\x66\x77\x88\x99\xaa\xbb\xcc\xdd\xee\xff"
	if got, err := KeyUUID.ID([]byte(key)); got != id {
		t.Errorf("got the id %q, %v", got, err)
	}
	if got, err := KeyUUID.Key(strings.ToUpper(id)); string(got) != key {
		t.Errorf("got the key %x, %v", got, err)
	}
	if _, err := KeyUUID.ID([]byte(id)); err == nil || !strings.Contains(err.Error(), "keyFormat: text") {
		t.Errorf("a UUID as text: %v", err)
	}
	if _, err := KeyUUID.Key("-" + id); err == nil {
		t.Error("a dash too many is accepted")
	}
	if f, err := ParseFormat("org.apache.kafka.common.serialization.UUIDSerializer", ""); f.Key != KeyText {
		t.Errorf("Kafka's UUIDSerializer is %q, %v", f.Key, err)
	}
}
