package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/client"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// DefaultAdminAddr is where run and dev serve the admin API unless --admin-addr is given.
const DefaultAdminAddr = "127.0.0.1:9090"

// AdminFlags give the address of the admin API and the credentials for it.
type AdminFlags struct {
	URL              string
	token, tokenFile string
	certificates     CertificateFlags
	// NoDev turns off the search for a "dev", which must not answer in place of a worker that has stopped.
	NoDev bool
}

// Add defines the flags.
func (f *AdminFlags) Add(flags *pflag.FlagSet) {
	flags.StringVar(&f.URL, "admin", "", "admin address of any worker of the application, like http://worker-0:9090; default: the worker on this machine")
	flags.StringVar(&f.token, "token", "", "token for the admin API; prefer a file or STATEFUN_TOKEN, because other users of this machine can see flags")
	flags.StringVar(&f.tokenFile, "token-file", "", "file with the token for the admin API")
	f.certificates.Add(flags, "", "worker")
}

// NewClient returns a client of the admin API. Its errors are usage errors, because it only reads the flags and the files that they name.
func (f *AdminFlags) NewClient(p *Program) (*client.Client, error) {
	base, err := f.BaseURL(p)
	if err != nil {
		return nil, AsUsage(err)
	}
	token, err := f.readToken()
	if err != nil {
		return nil, AsUsage(err)
	}
	encryption, err := f.certificates.TLSConfig()
	if err != nil {
		return nil, AsUsage(err)
	}
	c := client.Config{URL: base, Token: token, TLS: encryption, Dial: p.Network.Dial}
	// A worker would look at the token in place of a certificate.
	if u, _ := url.Parse(base); token == "" && f.certificates.ClientCert == "" && access.IsLoopback(u.Host) {
		c.Token, c.TokenIsFound = access.FindUserToken(p.LookupEnv).Read(), true
	}
	return client.New(c), nil
}

// BaseURL returns the URL of the API. Without --admin it is on this machine: where a worker with the same environment would listen, or where a "dev"
// listens.
func (f *AdminFlags) BaseURL(p *Program) (string, error) {
	text := f.URL
	if text == "" {
		addr, hasAddr := p.LookupEnv(EnvName("admin-addr"))
		cert, hasCert := p.LookupEnv(EnvName("admin-tls-cert"))
		encrypted := hasCert && cert != ""
		switch {
		case hasAddr && addr != "":
			text = DialAddress(addr)
		case encrypted, f.NoDev:
			text = DefaultAdminAddr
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

// DialAddress turns an address that a server listens on into an address that programs on the same machine can dial.
func DialAddress(listens string) string {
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

func (f *AdminFlags) readToken() (string, error) {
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

// completeTimeout limits how long a shell waits for completions.
const completeTimeout = 2 * time.Second

// Complete returns the completions that query proposes with the help of the admin API. After an error there are none, because a shell has no
// place for a message. Texts that are not printable are dropped: a shell reads one completion from each line, and a description after a tab.
func (f *AdminFlags) Complete(cmd *cobra.Command, p *Program, query func(ctx context.Context, api *client.Client, propose func(string))) (list []string) {
	if err := readEnvironment(cmd.Flags(), p.LookupEnv); err != nil {
		return nil
	}
	api, err := f.NewClient(p)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmd.Context()), completeTimeout)
	defer cancel()
	query(ctx, api, func(text string) {
		if wording.Printable(text) {
			list = append(list, text)
		}
	})
	return list
}

// CompleteFunctions returns the functions of the application as completions, each followed by suffix.
func (f *AdminFlags) CompleteFunctions(cmd *cobra.Command, p *Program, suffix string) []string {
	return f.Complete(cmd, p, func(ctx context.Context, api *client.Client, propose func(string)) {
		if answer, err := api.Functions(ctx); err == nil {
			for i := range answer.Functions {
				propose(answer.Functions[i].Function + suffix)
			}
		}
	})
}

// CertificateFlags name the files for TLS connections to one kind of server.
type CertificateFlags struct {
	prefix                        string // begins the name of each flag
	CACert, ClientCert, clientKey string
}

// Add defines the flags. Their help calls the other side of the connection server.
func (f *CertificateFlags) Add(flags *pflag.FlagSet, prefix, server string) {
	f.prefix = prefix
	flags.StringVar(&f.CACert, prefix+"ca-cert", "", "PEM file with the authorities that the "+server+"'s certificate is checked with; default: those of this machine")
	flags.StringVar(&f.ClientCert, prefix+"client-cert", "", "PEM file with the certificate that this command shows the "+server)
	flags.StringVar(&f.clientKey, prefix+"client-key", "", "PEM file with the private key of --"+prefix+"client-cert")
}

// TLSConfig reads the files.
func (f *CertificateFlags) TLSConfig() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.CACert != "" {
		text, err := os.ReadFile(f.CACert)
		if err != nil {
			return nil, fmt.Errorf("--%sca-cert: %w", f.prefix, err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--%sca-cert: %s has no certificate in PEM format", f.prefix, f.CACert)
		}
	}
	both := fmt.Sprintf("--%[1]sclient-cert and --%[1]sclient-key", f.prefix)
	if (f.ClientCert == "") != (f.clientKey == "") {
		return nil, fmt.Errorf("%s belong together: give both", both)
	}
	if f.ClientCert != "" {
		pair, err := tls.LoadX509KeyPair(f.ClientCert, f.clientKey)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", both, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
