package day

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/test/harness/debian"
	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/reader"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
)

const (
	partitions  = 4
	spareServer = 2 // nginx lists a third server, which only runs while an event adds it
)

// A release lists the editions of shop.py that have been deployed so far. The last one is its own.
type release []int

func (r release) edition() int { return r[len(r)-1] }

func (r release) then(edition int) release { return append(r[:len(r):len(r)], edition) }

// A site is one installation of the shop. Only the test's own goroutine calls its methods,
// except for missing.
type site struct {
	programs
	t        *testing.T
	folder   string
	database *debian.Postgres
	// The module is generated for the cluster staging, and workers get brokers as a flag.
	brokers, staging string
	// release is what a worker or a server runs if it is started now.
	release release

	module      string
	nginx       *debian.Proxy
	backend     *process.Process
	producer    *kgo.Client
	out, astray *reader.Reader // of brokers, and of staging if that is another cluster
	deadLetters *reader.Reader
	seenEffects effects

	// A worker or a server is nil while it is stopped.
	workers         [2]*process.Worker
	servers         [3]*process.Process
	webAddresses    [2]string
	serverAddresses [3]string
}

// open starts nginx with default settings, two servers and two workers.
func (s *site) open() {
	t := s.t
	must(t, os.Mkdir(s.folder, 0o755))
	for i := range s.serverAddresses {
		s.serverAddresses[i] = realkafka.FreeAddress(t)
	}
	for i := range s.webAddresses {
		s.webAddresses[i] = realkafka.FreeAddress(t)
	}
	var err error
	s.nginx, err = debian.StartProxy(t.Context(), s.folder, debian.Nginx{Servers: s.serverAddresses[:]})
	must(t, err)
	t.Cleanup(s.nginx.Kill)
	s.producer, err = kgo.NewClient(kgo.SeedBrokers(s.brokers))
	must(t, err)
	t.Cleanup(s.producer.Close)
	output(t, s.pythonCommand(s.shop))
	s.prepare(s.release)
	s.out = reader.Start(t, reader.Options{Brokers: s.brokers, Topics: []string{"out"}})
	s.deadLetters = reader.Start(t, reader.Options{Brokers: s.brokers, Topics: []string{"shop-dead-letter"}})
	if s.staging != s.brokers {
		s.astray = reader.Start(t, reader.Options{Brokers: s.staging, Topics: []string{"out"}})
	}
	s.startServers(0, 1)
	s.startWorkers(0, 1)
}

func (s *site) pythonCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(s.python, args...)
	cmd.Dir = s.folder
	cmd.Env = append(cmd.Environ(), "PYTHONPATH="+s.sdk, "PYTHONDONTWRITEBYTECODE=", "SITE="+filepath.Base(s.folder),
		"EDITIONS="+strings.Trim(fmt.Sprint(s.release), "[]"), fmt.Sprint("DATABASE_PORT=", s.database.Port))
	return cmd
}

func (s *site) moduleCommand(args ...string) *exec.Cmd {
	return exec.Command(s.worker, append(args, "--module", s.module, "--brokers", s.brokers)...)
}

// prepare generates the module of a release and creates its topics. It replaces no process.
func (s *site) prepare(r release) {
	s.release, s.module = r, filepath.Join(s.folder, fmt.Sprintf("module-%d.yaml", len(r)))
	module := output(s.t, s.pythonCommand("-m", "statefun_kafka", "module", s.shop,
		"--url", s.nginx.URL+"/", "--brokers", s.staging, "--web-addr", "127.0.0.1:${WEB_PORT:-0}"))
	must(s.t, os.WriteFile(s.module, module, 0o600))
	output(s.t, s.moduleCommand("topics", "--create", "--create-ingress", "--partitions", fmt.Sprint(partitions), "--topic", "out:1"))
}

func (s *site) start(name string, cmd *exec.Cmd) *process.Process {
	p, err := process.Start(name, process.LogFile(s.folder, name), cmd)
	must(s.t, err)
	s.t.Cleanup(p.Kill)
	return p
}

func (s *site) startWorkers(which ...int) {
	for _, i := range which {
		name := fmt.Sprint("worker-", i)
		cmd := s.moduleCommand("run", "--worker-id", name, "--state-dir", filepath.Join(s.folder, name), "--admin-addr", "127.0.0.1:0")
		cmd.Env = append(cmd.Environ(), process.WebOpen, "WEB_PORT="+port(s.webAddresses[i]))
		s.workers[i] = &process.Worker{Process: s.start(name, cmd)}
	}
	for _, i := range which {
		must(s.t, s.workers[i].AwaitReady(s.t.Context()))
	}
}

func (s *site) stopWorkers(which ...int) {
	for _, i := range which {
		must(s.t, s.workers[i].Stop())
		s.workers[i] = nil
	}
}

func (s *site) startServers(which ...int) {
	for _, i := range which {
		s.servers[i] = s.start(fmt.Sprint("server-", i), s.pythonCommand("-m", "statefun_kafka", "serve", s.shop, "--port", port(s.serverAddresses[i])))
	}
	for _, i := range which {
		s.until("a server to listen", func() bool {
			conn, err := net.Dial("tcp", s.serverAddresses[i])
			if err == nil {
				conn.Close()
			}
			return err == nil
		})
	}
}

func (s *site) stopServers(which ...int) {
	for _, i := range which {
		must(s.t, s.servers[i].Signal(syscall.SIGTERM))
	}
	for _, i := range which {
		if p := s.servers[i]; !p.AwaitEnd() || p.Code() != 0 {
			s.t.Fatalf("%s has not stopped cleanly:\n%s", p.Name, p.Tail(20))
		}
		s.servers[i] = nil
	}
}

func (s *site) replaceWorker(i int) {
	s.stopWorkers(i)
	s.startWorkers(i)
}

func (s *site) replaceServers(which ...int) {
	s.stopServers(which...)
	s.startServers(which...)
}

// replaceBoth has a worker and a server away at the same time.
func (s *site) replaceBoth(i int) {
	s.stopWorkers(i)
	s.replaceServers(i)
	s.startWorkers(i)
}

// supervise starts a server again that the step scan has killed. No other process may end by itself.
func (s *site) supervise() {
	if s.backend != nil && s.backend.Ended() && s.backend.Code() != 0 {
		s.t.Fatalf("client-refused: the backend has failed:\n%s", s.backend.Tail(40))
	}
	for _, w := range s.workers {
		if w != nil && w.Ended() {
			s.t.Fatalf("%s has ended by itself:\n%s", w.Name, w.Tail(20))
		}
	}
	for i := range s.servers {
		p := s.servers[i] // read only now: the wait for the server before it may have replaced this one
		if p == nil || !p.Ended() {
			continue
		}
		if len(s.effects().of("scan").on(p)) == 0 {
			s.t.Fatalf("%s has ended by itself:\n%s", p.Name, p.Tail(20))
		}
		s.startServers(i)
	}
}

// steer creates a file for which a step of shop.py looks.
func (s *site) steer(name string) (remove func()) {
	file := filepath.Join(s.folder, name)
	must(s.t, os.WriteFile(file, nil, 0o600))
	return func() { must(s.t, os.Remove(file)) }
}

func port(address string) string { return address[strings.LastIndex(address, ":")+1:] }
