package debian

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A Proxy is a running nginx or HAProxy. It is a single process, so Kill leaves nothing behind.
type Proxy struct {
	*process.Process
	// URL is where the proxy listens, without a slash at the end.
	URL string
}

// ProxyConfig is Nginx or HAProxy.
type ProxyConfig interface {
	// prepare gives the text of the configuration file, and the command that reads the file.
	prepare(file, address string) (text string, cmd *exec.Cmd)
}

// Nginx has the default settings of nginx, with Debian's number of connections.
type Nginx struct {
	// Servers are the upstream servers, as host:port. They need not listen yet.
	Servers []string
	// Location holds further directives, such as "proxy_read_timeout 5s;".
	Location string
}

func (n Nginx) prepare(file, address string) (string, *exec.Cmd) {
	var text strings.Builder
	text.WriteString("daemon off;\nmaster_process off;\npid nginx.pid;\nerror_log stderr;\nevents { worker_connections 768; }\nhttp {\naccess_log access.log;\n")
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		fmt.Fprintf(&text, "%s_temp_path %[1]s;\n", kind)
	}
	fmt.Fprintf(&text, "upstream servers { server %s; }\n", strings.Join(n.Servers, "; server "))
	fmt.Fprintf(&text, "server { listen %s; location / { proxy_pass http://servers; %s } }\n}\n", address, n.Location)
	return text.String(), Command("nginx", "nginx", "-e", "stderr", "-p", filepath.Dir(file), "-c", file)
}

// HAProxy has the mode and the time-outs of Debian's configuration file.
type HAProxy struct {
	// Servers are host:port, each followed by its options, such as " check". They need not listen yet.
	Servers []string
	// Settings are lines that override the defaults, such as "mode tcp" or "timeout server 5s".
	Settings []string
}

func (h HAProxy) prepare(file, address string) (string, *exec.Cmd) {
	var text strings.Builder
	text.WriteString("global\n maxconn 400\ndefaults\n mode http\n timeout connect 5s\n timeout client 50s\n timeout server 50s\n balance roundrobin\n")
	fmt.Fprintf(&text, "listen servers\n bind %s\n %s\n", address, strings.Join(h.Settings, "\n "))
	for i, server := range h.Servers {
		fmt.Fprintf(&text, " server s%d %s\n", i, server)
	}
	return text.String(), Command("haproxy", "haproxy", "-db", "-f", file)
}

// StartProxy starts a proxy with its files below the folder, and waits until it listens.
func StartProxy(ctx context.Context, folder string, config ProxyConfig) (*Proxy, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	own, err := os.MkdirTemp(folder, "proxy-")
	if err != nil {
		return nil, fmt.Errorf("make the proxy's folder: %w", err)
	}
	file := filepath.Join(own, "proxy.conf")
	text, cmd := config.prepare(file, address)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return nil, fmt.Errorf("configure the proxy: %w", err)
	}
	name := filepath.Base(cmd.Path)
	p, err := process.Start(name, process.LogFile(folder, name), cmd)
	if err != nil {
		return nil, err
	}
	if !wait.Eventually(ctx, func() bool { return p.Ended() || listens(address) }) || p.Ended() {
		p.Kill()
		return nil, fmt.Errorf("%s does not listen on %s:\n%s", name, address, p.Tail(10))
	}
	return &Proxy{p, "http://" + address}, nil
}

// RunProxy runs a proxy until the end of the test. A test that fails shows the end of its log.
func RunProxy(t testing.TB, config ProxyConfig) *Proxy {
	t.Helper()
	p, err := StartProxy(t.Context(), t.TempDir(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", p.Name, p.Tail(10))
		}
	})
	return p
}

func listens(address string) bool {
	conn, err := net.Dial("tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
