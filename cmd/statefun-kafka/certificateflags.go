package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/spf13/pflag"
)

// certificateFlags name the files for TLS to one kind of server.
type certificateFlags struct {
	prefix                        string // of the flags' names
	caCert, clientCert, clientKey string
}

func (f *certificateFlags) add(flags *pflag.FlagSet, prefix, server string) {
	f.prefix = prefix
	flags.StringVar(&f.caCert, prefix+"ca-cert", "", "PEM file with the authorities that the "+server+"'s certificate is checked with; default: those of this machine")
	flags.StringVar(&f.clientCert, prefix+"client-cert", "", "PEM file with the certificate that this command shows the "+server)
	flags.StringVar(&f.clientKey, prefix+"client-key", "", "PEM file with the private key of --"+prefix+"client-cert")
}

// tls reads the files.
func (f *certificateFlags) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.caCert != "" {
		text, err := os.ReadFile(f.caCert)
		if err != nil {
			return nil, fmt.Errorf("--%sca-cert: %w", f.prefix, err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--%sca-cert: %s has no certificate in PEM format", f.prefix, f.caCert)
		}
	}
	both := fmt.Sprintf("--%[1]sclient-cert and --%[1]sclient-key", f.prefix)
	if (f.clientCert == "") != (f.clientKey == "") {
		return nil, fmt.Errorf("%s belong together: give both", both)
	}
	if f.clientCert != "" {
		pair, err := tls.LoadX509KeyPair(f.clientCert, f.clientKey)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", both, err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
