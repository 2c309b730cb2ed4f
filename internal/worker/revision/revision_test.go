package revision

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const shop = `kind: statefun-kafka.v1/application
spec: {id: shop, partitions: 4}
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: http://a:8000/statefun?key=one
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: kafka:9092
  consumerGroupId: shop
  properties: [{sasl.mechanism: PLAIN}, {security.protocol: SASL_PLAINTEXT}, {sasl.jaas.config: PlainLoginModule required username="u" password="one";}]
  topics:
    - {topic: orders, valueType: shop/Order, targets: [shop/customer]}
---
kind: io.statefun.kafka.v1/egress
spec: {id: shop/mails, address: "kafka:9092"}
`

func load(t *testing.T, text string) *module.Module {
	t.Helper()
	file := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := module.Load([]string{file}, module.Options{Check: kafka.Check})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestDifferencesAreNamedAsInTheModuleFile(t *testing.T) {
	ingressOn := func(id, address, topic string) string {
		return "---\nkind: io.statefun.kafka.v1/ingress\nspec:\n  id: " + id + "\n  address: " + address + "\n  consumerGroupId: shop\n  topics: [{topic: " + topic + ", valueType: shop/Order, targets: [shop/customer]}]\n"
	}
	const restart = ": not while the worker runs: "
	for name, test := range map[string]struct {
		change func(string) string
		want   []string // beginnings of lines
	}{
		"nothing":              {func(s string) string { return s }, nil},
		"comments and order":   {func(s string) string { return "# a comment\n" + s }, nil},
		"url":                  {replace("http://a:8000", "http://b:8000"), []string{"endpoint shop/*: urlPathTemplate http://a:8000/statefun?… → http://b:8000/statefun?…"}},
		"secret in the url":    {replace("key=one", "key=two"), []string{"endpoint shop/*: urlPathTemplate (the difference is a secret)"}},
		"time-out":             {replace("key=one\n", "key=one\n  transport: {type: io.statefun.transports.v1/async, call: 30s}\n"), []string{"endpoint shop/*: transport.call 2min → 30s"}},
		"policy":               {replace("key=one\n", "key=one\n  onFailure: skip\n  maxAttempts: 3\n"), []string{"endpoint shop/*: maxAttempts 0 → 3", "endpoint shop/*: onFailure retry → skip"}},
		"new function":         {add("---\nkind: io.statefun.endpoints.v2/http\nspec: {functions: shop/cart, urlPathTemplate: \"http://c\"}\n"), []string{"endpoint shop/cart: new"}},
		"new ingress":          {add(ingressOn("shop/returns", "kafka:9092", "returns")), []string{"ingress shop/returns: new", "ingress shop/returns, topic returns: new"}},
		"new topic":            {replace("  topics:\n", "  topics:\n    - {topic: more, valueType: shop/Order, targets: [shop/customer]}\n"), []string{"ingress shop/orders, topic more: new"}},
		"targets":              {replace("targets: [shop/customer]", "targets: [shop/customer, shop/stock]"), []string{"ingress shop/orders, topic orders: targets shop/customer → shop/customer, shop/stock"}},
		"new egress":           {add("---\nkind: io.statefun.kafka.v1/egress\nspec: {id: shop/bills, address: \"kafka:9092\"}\n"), []string{"egress shop/bills: new"}},
		"size of an egress":    {replace(`address: "kafka:9092"}`, `address: "kafka:9092", properties: [{max.request.size: 2000000}]}`), []string{"egress shop/mails: max.request.size 2000000 (new)"}},
		"new registry":         {add("---\nkind: statefun-kafka.v1/registry\nspec: {url: \"http://r\"}\n"), []string{"schema registry main: new" + restart}},
		"limit":                {replace("partitions: 4", "partitions: 4, limits: {inFlight: 100}"), []string{"application: limits.inFlight 1024 → 100"}},
		"application id":       {replace("id: shop,", "id: store,"), []string{"application: deadLetter.topic shop-dead-letter → store-dead-letter" + restart, "application: id shop → store" + restart + "the state belongs to the id"}},
		"partitions":           {replace("partitions: 4", "partitions: 8"), []string{"application: partitions 4 → 8" + restart + "only statefun-kafka rescale"}},
		"password":             {replace(`password="one"`, `password="two"`), []string{"clients of the application's cluster: sasl.jaas.config (the difference is a secret)" + restart}},
		"other cluster":        {add(ingressOn("shop/far", "far:9092", "returns")), []string{"application: brokers", "ingress shop/far: new" + restart, "ingress shop/far, topic returns: new" + restart}},
		"shared topic":         {add(ingressOn("shop/again", "kafka:9092", "orders")), []string{"ingress shop/again: new", "ingress shop/again, topic orders: new" + restart + "several ingresses"}},
		"other first ingress":  {replace("id: shop/orders", "id: shop/entries"), []string{"ingress shop/orders: removed", "ingress shop/orders, topic orders: removed", "ingress shop/entries: new", "ingress shop/entries, topic orders: new", "topic orders: first ingress shop/orders → shop/entries" + restart}},
		"new service":          {add(bank), []string{"HTTP egress shop/bank: new" + restart}},
		"new HTTP ingress":     {add(web), []string{"HTTP ingress 127.0.0.1:8080: new" + restart, "HTTP ingress 127.0.0.1:8080, function shop/customer: new" + restart, "HTTP ingress 127.0.0.1:8080, function shop/cart: new" + restart}},
		"an ingress' position": {replace("  consumerGroupId: shop\n", "  consumerGroupId: shop\n  startupPosition: {type: earliest}\n"), []string{"ingress shop/orders: startupPosition.type latest → earliest"}},
	} {
		t.Run(name, func(t *testing.T) {
			before, text := shop, test.change(shop)
			if name == "other cluster" { // else the module does not say which cluster is the application's
				text = strings.Replace(text, "id: shop,", "id: shop, brokers: \"kafka:9092\",", 1)
				before = strings.Replace(before, "id: shop,", "id: shop, brokers: \"kafka:9092\",", 1)
				test.want = test.want[1:]
			}
			var got []string
			for _, c := range Compare(load(t, before), load(t, text), 4) {
				got = append(got, c.String())
			}
			if !slices.EqualFunc(got, test.want, strings.HasPrefix) {
				t.Errorf("got\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(test.want, "\n  "))
			}
			if all := strings.Join(got, "\n"); strings.Contains(all, "one") && strings.Contains(all, "password=") || strings.Contains(all, "key=") {
				t.Errorf("a secret is shown: %s", all)
			}
		})
	}
}

// A module may leave the number of partitions open, and a worker knows it. Who compares files does not.
func TestAnOpenNumberOfPartitionsFitsTheApplication(t *testing.T) {
	named, open := load(t, shop), load(t, strings.Replace(shop, ", partitions: 4", "", 1))
	for _, test := range []struct {
		before, after *module.Module
		has           int32
		want          string
	}{
		{open, named, 4, "application: partitions 0 → 4"},
		{open, named, 0, "application: partitions 0 → 4: a running worker applies it if the application has 4 partitions"},
		{open, named, 6, "application: partitions 0 → 4: not while the worker runs: the application has 6, and only statefun-kafka rescale changes it, while the application is stopped"},
		{named, open, 4, "application: partitions 4 → 0"},
		{named, open, 0, "application: partitions 4 → 0"},
	} {
		changes := Compare(test.before, test.after, test.has)
		if len(changes) != 1 || changes[0].String() != test.want {
			t.Errorf("with %d partitions: %v, want %s", test.has, changes, test.want)
		}
	}
}

func replace(from, to string) func(string) string {
	return func(s string) string {
		if !strings.Contains(s, from) {
			panic("the module has no " + from)
		}
		return strings.Replace(s, from, to, 1)
	}
}

func add(text string) func(string) string { return func(s string) string { return s + text } }

// Many keep all settings in a file beside the module. What comes from there is hidden, for it may be a secret, and counts all the same.
func TestAHiddenSettingThatChangesIsADifference(t *testing.T) {
	file := filepath.Join(t.TempDir(), "app.properties")
	version := func(commit, topic string) *module.Module {
		if err := os.WriteFile(file, []byte("commit="+commit+"\ntopic="+topic+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		text := strings.NewReplacer("partitions: 4", "partitions: 4, commitInterval: '${file:"+file+":commit}'", "topic: orders", "topic: '${file:"+file+":topic}'").Replace(shop)
		path := filepath.Join(t.TempDir(), "module.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := module.Load([]string{path}, module.Options{Check: kafka.Check, Getenv: os.LookupEnv})
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	before := version("100ms", "first-topic")
	var got []string
	for _, c := range Compare(before, version("200ms", "second-topic"), 0) {
		got = append(got, c.String())
	}
	hidden := "ingress shop/orders, topic ${file:" + file + ":topic}: "
	want := []string{"application: commitInterval (the difference is a secret)", hidden + "removed", hidden + "new"}
	if !slices.Equal(got, want) {
		t.Errorf("differences:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
