package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// composeService is a service of docker-compose.yml.
type composeService struct {
	Command, Ports []string
	Environment    map[string]string
}

func topFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func composeServices(t *testing.T) map[string]composeService {
	t.Helper()
	var file struct{ Services map[string]composeService }
	if err := yaml.Unmarshal([]byte(topFile(t, "docker-compose.yml")), &file); err != nil {
		t.Fatal(err)
	}
	return file.Services
}

// bridge is a listener in memory whose connections come from another address than loopback, as those of a published port and of other containers do.
type bridge struct{ net.Listener }

func (b bridge) Accept() (net.Conn, error) {
	conn, err := b.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return bridged{conn}, nil
}

type bridged struct{ net.Conn }

func (bridged) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 40000} }

// start runs a worker with the command, environment and files of the service. It returns the URL that stands for the published port.
func (s composeService) start(t *testing.T, brokerAddr string) (console string, environment clitest.Setting) {
	var files []string
	for _, copied := range regexp.MustCompile(`COPY --chown=10001 (\S+) (\S+)`).FindAllStringSubmatch(topFile(t, "Dockerfile"), -1) {
		files = append(files, copied[2], "../../"+copied[1])
	}
	here := strings.NewReplacer(append(files, "redpanda:9092", brokerAddr, "http://greeter:8000", clitest.ServeGreeter(t).URL)...)
	variables := []string{"STATEFUN_STATE_DIR", t.TempDir()}
	for name, value := range s.Environment {
		variables = append(variables, name, here.Replace(value))
	}
	var args []string
	for _, arg := range s.Command {
		args = append(args, here.Replace(arg))
	}
	c := clitest.Start(t, args, clitest.WithEnv(variables...), func(p *cli.Program) {
		p.Network.Listen = func(network, address string) (net.Listener, error) {
			if want := "0.0.0.0:" + strings.Split(s.Ports[0], ":")[2]; address != want {
				return nil, fmt.Errorf("the published port leads to %s", want)
			}
			listener, err := memnet.Listen(network, "127.0.0.1:0")
			return bridge{listener}, err
		}
	})
	return "http://localhost:" + c.Err.Await(t, `"admin":"127.0.0.1:(\d+)"`), clitest.WithEnv(variables...)
}

func TestTheDemoPublishesPortsOnLoopbackOnly(t *testing.T) {
	t.Parallel()
	for name, s := range composeServices(t) {
		for _, port := range s.Ports {
			if !strings.HasPrefix(port, "127.0.0.1:") {
				t.Errorf("%s publishes %s to other machines", name, port)
			}
		}
	}
}

func TestTheDemoShowsItsConsole(t *testing.T) { virtual.Test(t, testTheDemoShowsItsConsole) }

func testTheDemoShowsItsConsole(t *testing.T) {
	services := composeServices(t)
	told := regexp.MustCompile("console is at http://localhost:(\\d+), with the token `(\\w+)`").FindStringSubmatch(topFile(t, "README.md"))
	if told == nil {
		t.Fatal("the README does not name the address and the token of the console")
	}
	port, token := told[1], told[2]
	clitest.Has(t, topFile(t, "docker-compose.yml"), told[0])
	clitest.Has(t, services["worker-1"].Ports[0], "127.0.0.1:"+port+":")

	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 6}, broker.Topic{Name: "greetings", Partitions: 6})
	first, environment := services["worker-1"].start(t, addr)
	second, _ := services["worker-2"].start(t, addr)
	for _, console := range []string{first, second} {
		open := newBrowser(t)
		clitest.Has(t, open(console, nil), `name="token"`)
		clitest.Has(t, open(console+"/login", url.Values{"token": {"wrong"}}), "This token is not known here")
		open(console+"/login", url.Values{"token": {token}})
		var page string
		// A worker knows the partitions of the other one only if that one lets it in too.
		if !wait.Eventually(t.Context(), func() bool {
			page = open(console+"/workers", nil)
			return strings.Count(page, `worker-1</td><td data-label="Stage">`) == 3 && strings.Count(page, `worker-2</td><td data-label="Stage">`) == 3
		}) {
			t.Fatalf("the console does not show three partitions of each worker:\n%s", page)
		}
		wait.Until(t, "both workers in the overview", func() bool { return strings.Contains(open(console, nil), "greeter runs on 2 workers") })
		// Prometheus and the health check have no token.
		clitest.Has(t, newBrowser(t)(console+"/metrics", nil), "statefun_worker_partitions")
		wait.Until(t, "the health check", func() bool { status, _ := clitest.Get(t, console+"/readyz"); return status == http.StatusOK })
	}
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"status", "--admin", first}, environment)
	clitest.Has(t, out, "worker-1", "worker-2")
}

// newBrowser returns a function that gets a page, or posts a form if there is one. It keeps cookies and follows redirects.
func newBrowser(t *testing.T) func(address string, form url.Values) (page string) {
	jar, _ := cookiejar.New(nil)
	client := &http.Client{Jar: jar, Transport: &http.Transport{DialContext: memnet.Dial, DisableKeepAlives: true}}
	return func(address string, form url.Values) string {
		t.Helper()
		var answer *http.Response
		var err error
		if form == nil {
			answer, err = client.Get(address)
		} else {
			answer, err = client.PostForm(address, form)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
}
