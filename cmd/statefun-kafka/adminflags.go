package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
)

// defaultAdmin is where run and dev serve the admin API unless they are told otherwise.
const defaultAdmin = "127.0.0.1:9090"

// adminFlags say where the admin API is, who asks, and how the answer is printed.
type adminFlags struct {
	url              string
	token, tokenFile string
	certificates     certificateFlags
	// noDev says that another "dev" must not answer in place of a worker that is gone.
	noDev bool
}

func (f *adminFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "admin", "", "admin address of any worker of the application, like http://worker-0:9090; default: the worker on this machine")
	flags.StringVar(&f.token, "token", "", "token for the admin API; prefer a file or STATEFUN_TOKEN, because other users of this machine can see flags")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with the token for the admin API")
	f.certificates.add(flags, "", "worker")
}

// newClient returns a client of the admin API. Its errors are usage errors, because it only reads the flags and the files that they name.
func (f *adminFlags) newClient(p *program) (*client.Client, error) {
	base, err := f.base(p)
	if err != nil {
		return nil, asUsage(err)
	}
	token, err := f.readToken()
	if err != nil {
		return nil, asUsage(err)
	}
	encryption, err := f.certificates.tls()
	if err != nil {
		return nil, asUsage(err)
	}
	return client.New(client.Config{URL: base, Token: token, TLS: encryption, Dial: p.network.dial}), nil
}

// base is the URL that the API is at. Without --admin it is on this machine, where a worker with the same environment listens, or a "dev".
func (f *adminFlags) base(p *program) (string, error) {
	text := f.url
	if text == "" {
		addr, hasAddr := p.lookupEnv(variable("admin-addr"))
		cert, hasCert := p.lookupEnv(variable("admin-tls-cert"))
		encrypted := hasCert && cert != ""
		switch {
		case hasAddr && addr != "":
			text = reachable(addr)
		case encrypted, f.noDev:
			text = defaultAdmin
		default:
			var err error
			if text, err = localAdmin(p); err != nil {
				return "", err
			}
		}
		if encrypted {
			text = "https://" + text
		}
	}
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Host == "" || u.RawQuery != "" || u.Fragment != "" || u.Scheme != "http" && u.Scheme != "https":
		return "", fmt.Errorf("--admin %q: want a URL like http://127.0.0.1:9090", text)
	case u.User != nil:
		return "", errors.New("--admin: a URL with a name and a password is not supported; give a token with --token-file")
	}
	return strings.TrimRight(u.String(), "/"), nil
}

// reachable turns an address that a worker listens on into one that leads to it from the same machine.
func reachable(listens string) string {
	host, port, err := net.SplitHostPort(listens)
	if err != nil {
		return listens
	}
	ip, err := netip.ParseAddr(host)
	switch {
	case host == "", err == nil && ip.IsUnspecified() && ip.Is4():
		host = "127.0.0.1"
	case err == nil && ip.IsUnspecified():
		host = "::1"
	}
	return net.JoinHostPort(host, port)
}

func (f *adminFlags) readToken() (string, error) {
	token, from := f.token, "--token"
	if f.tokenFile != "" {
		if f.token != "" {
			return "", errors.New("--token and --token-file: give one of them")
		}
		text, err := os.ReadFile(f.tokenFile)
		if err != nil {
			return "", fmt.Errorf("--token-file: %w", err)
		}
		token, from = string(text), "--token-file "+f.tokenFile
		if strings.TrimSpace(token) == "" {
			return "", fmt.Errorf("%s: the file is empty", from)
		}
	}
	token = strings.TrimSpace(token)
	if strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("%s: want the token and nothing else; it has a blank or a character that no token has", from)
	}
	return token, nil
}
