package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/statefun-kafka/statefun-kafka/internal/cli/commands"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

// ruledModule is a module with an application document that has a line of its own, and the address of its ingress.
const ruledModule = `kind: statefun-kafka.v1/application
spec:
  %s
---
kind: io.statefun.endpoints.v2/http
spec:
  functions: shop/*
  urlPathTemplate: http://127.0.0.1:1/statefun
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/orders
  address: %q
  consumerGroupId: shop
  topics:
    - topic: %q
      valueType: shop/Order
      targets: [shop/customer]
`

// ruled is a value that can be given in a module file, in a Go program and by a flag.
type ruled struct {
	file          func(text string) string
	program       func(p *inProgram, text string)
	command, flag string
	good, bad     []string
}

// inProgram is what package embedded makes of the id, the options and the topic of a program.
type inProgram struct {
	application module.Application
	options     module.Options
	topic       string
}

var ruledValues = map[string]ruled{
	"application id": {
		func(text string) string {
			return fmt.Sprintf(ruledModule, fmt.Sprintf("id: %q", text), "kafka:9092", "orders")
		},
		func(p *inProgram, text string) { p.options.ApplicationID = text },
		"run", "application-id",
		[]string{"shop", "Shop_1.eu-west", strings.Repeat("a", 100)},
		[]string{"my shop", "a/b", strings.Repeat("a", 101)},
	},
	"partitions": {
		func(text string) string {
			return fmt.Sprintf(ruledModule, "partitions: "+text, "kafka:9092", "orders")
		},
		func(p *inProgram, text string) { p.application.Partitions, _ = strconv.Atoi(text) },
		"topics", "partitions", []string{"0", "1", "1000000"}, []string{"-1", "1000001"},
	},
	"brokers": {
		func(text string) string { return fmt.Sprintf(ruledModule, "id: shop", text, "orders") },
		func(p *inProgram, text string) { p.options.Brokers = strings.Split(text, ",") },
		"run", "brokers",
		[]string{"kafka", "kafka:9092", "a:1,b:2", "127.0.0.1:9092", "::1", "[::1]:9092", "PLAINTEXT://kafka:9092"},
		[]string{"http://kafka:9092", "kafka:port", "kafka:70000", "kafka:", "a b:9092", "a:1,b:c"},
	},
	"topic": {
		func(text string) string { return fmt.Sprintf(ruledModule, "id: shop", "kafka:9092", text) },
		func(p *inProgram, text string) { p.topic = text },
		"tail", "topic", []string{"orders", "Orders_1.eu-west"}, []string{"my orders", "a/b", "..", strings.Repeat("a", 250)},
	},
}

func TestAFileAProgramAndAFlagAcceptTheSame(t *testing.T) {
	t.Parallel()
	for name, value := range ruledValues {
		t.Run(name, func(t *testing.T) {
			for _, text := range slices.Concat(value.good, value.bad) {
				good := slices.Contains(value.good, text)
				for side, err := range map[string]error{
					"file": value.inFile(t, text), "program": value.inProgram(text), "flag": value.byFlag(text),
				} {
					if good != (err == nil) {
						t.Errorf("%q by a %s: %v", text, side, err)
					}
				}
			}
		})
	}
}

func (v ruled) inFile(t *testing.T, text string) error {
	path := filepath.Join(t.TempDir(), "module.yaml")
	if err := os.WriteFile(path, []byte(v.file(text)), 0o644); err != nil {
		t.Fatal(err)
	}
	_, err := module.Load([]string{path}, module.Options{})
	return err
}

func (v ruled) inProgram(text string) error {
	p := inProgram{module.Application{}, module.Options{ApplicationID: "shop", Brokers: []string{"kafka:9092"}}, "orders"}
	v.program(&p, text)
	topic, functions := module.DefaultIngressTopic(), module.DefaultEndpoint()
	topic.Topic = p.topic
	functions.Functions, functions.Transport = module.Pattern{Namespace: "shop", Name: "*"}, module.DefaultTransport(module.TransportInProcess)
	_, err := module.Assemble(nil, module.Parts{
		Application: &p.application, Endpoints: []module.Endpoint{functions},
		Ingresses: []module.Ingress{{ID: protocol.TypeName{Namespace: "shop", Name: "orders"}, Routed: true, Topics: []module.IngressTopic{topic}}},
	}, p.options)
	return err
}

func (v ruled) byFlag(text string) error {
	var said strings.Builder
	p := clitest.NewProgram()
	p.Err = &said
	root := commands.NewRoot(p)
	cmd, _, err := root.Find([]string{v.command})
	if err != nil {
		return err
	}
	cmd.RunE = func(*cobra.Command, []string) error { return nil } // only the flags are checked
	if p.Execute(context.Background(), root, []string{v.command, "--" + v.flag, text}) != clitest.ExitOK {
		return errors.New(said.String())
	}
	return nil
}
