package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

const partitions = 4

// Each language is also the name of a server, of a namespace and of an output topic.
var languages = []string{"python", "go"}

const moduleText = `kind: statefun-kafka.v1/application
spec: {id: shop, partitions: 4}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: python/*, urlPathTemplate: "http://127.0.0.1:%[1]d/"}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: go/*, urlPathTemplate: "http://127.0.0.1:%[2]d/"}
---
kind: io.statefun.kafka.v1/egress
spec: {id: python/kafka, address: "%[3]s"}
---
kind: io.statefun.kafka.v1/ingress
spec:
  id: shop/in
  address: "%[3]s"
  consumerGroupId: shop
  startupPosition: {type: earliest}
  forwardHeaders: true
  topics:
    - topic: orders
      valueType: shop/Order
      valueFormat: json
      targets: [python/store-python, go/store-go]
      batches: [{function: python/store-python, size: 200}, {function: go/store-go, size: 150, wait: 50ms}]
`

// A site is Kafka, PostgreSQL, a server for each language, and two workers.
type site struct {
	dir, checkout string
	kafka         *realkafka.Broker
	postgres      *debian.Postgres
	db            *sql.DB
	commands      map[string][]string        // of servers and workers, by name
	running       map[string]*process.Worker // by the same names
	closers       []func() error
}

func urlOf(p *debian.Postgres) string {
	return fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", p.Port)
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) build(ctx context.Context) (err error) {
	if s.checkout, err = filepath.Abs("../.."); err != nil {
		return err
	}
	if err := os.Chdir(s.checkout); err != nil { // The harness works in the main module.
		return err
	}
	return process.Build(ctx, s.path("statefun-kafka"))
}

func (s *site) startPostgres(ctx context.Context) (err error) {
	if s.postgres, err = debian.StartPostgres(ctx, s.dir); err != nil {
		return err
	}
	s.closers = append(s.closers, s.postgres.Close)
	if s.db, err = sql.Open("pgx", urlOf(s.postgres)); err != nil {
		return err
	}
	s.closers = append(s.closers, s.db.Close)
	_, err = s.db.ExecContext(ctx, "CREATE TABLE orders (sdk text, n int, place text); CREATE TABLE repeats (sdk text, records int)")
	return err
}

func (s *site) startKafka(ctx context.Context) (err error) {
	if s.kafka, err = realkafka.Start(ctx, realkafka.Options{Dir: s.path("kafka"), Warm: true}); err != nil {
		return err
	}
	s.closers = append(s.closers, s.kafka.Kill)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka.Addr()))
	if err != nil {
		return err
	}
	defer client.Close()
	return realkafka.CreateTopics(ctx, client, partitions, nil, append([]string{"orders"}, languages...)...)
}

func (s *site) startApplication(ctx context.Context) error {
	python, noPython := sdks.DataLibraries(ctx)
	self, noSelf := os.Executable()
	pythonPort, noPythonPort := realkafka.FreePort()
	goPort, noGoPort := realkafka.FreePort()
	noModule := os.WriteFile(s.path("module.yaml"), fmt.Appendf(nil, moduleText, pythonPort, goPort, s.kafka.Addr()), 0o644)
	if err := errors.Join(noPython, noSelf, noPythonPort, noGoPort, noModule); err != nil {
		return err
	}
	s.running, s.commands = map[string]*process.Worker{}, map[string][]string{
		"python": {python, "-B", "-m", "statefun_kafka", "serve", filepath.Join(s.checkout, "test/database/store.py"), "--port", fmt.Sprint(pythonPort)},
		"go":     {self, "--serve", fmt.Sprint("127.0.0.1:", goPort)},
	}
	for _, name := range []string{"worker-0", "worker-1"} {
		s.commands[name] = []string{s.path("statefun-kafka"), "run", "--module", "module.yaml", "--state-dir", name, "--worker-id", name, "--admin-addr", "127.0.0.1:0"}
	}
	if err := s.start("python", "go", "worker-0", "worker-1"); err != nil {
		return err
	}
	return s.awaitWorkers(ctx)
}

func (s *site) awaitWorkers(ctx context.Context) error {
	return errors.Join(s.running["worker-0"].AwaitReady(ctx), s.running["worker-1"].AwaitReady(ctx))
}

func (s *site) start(names ...string) error {
	for _, name := range names {
		cmd := exec.Command(s.commands[name][0], s.commands[name][1:]...)
		cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "DATABASE_URL="+urlOf(s.postgres), "PYTHONPATH="+filepath.Join(s.checkout, "python/src"))
		started, err := process.StartWorker(name, process.LogFile(s.dir, name), cmd)
		if err != nil {
			return err
		}
		s.running[name] = started
	}
	return nil
}

// killAndStart kills servers or workers with -9, and starts them again.
func (s *site) killAndStart(names ...string) error {
	for _, name := range names {
		p := s.running[name]
		if p.Ended() {
			return fmt.Errorf("%s has ended by itself:\n%s", name, p.Tail(10))
		}
		p.Kill()
	}
	return s.start(names...)
}

func (s *site) close() {
	for _, p := range s.running {
		p.Kill()
	}
	for _, closer := range slices.Backward(s.closers) {
		_ = closer()
	}
}
