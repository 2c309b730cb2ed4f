package serve

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/admin"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/worker"
)

// adminServerFlags give the admin address of a worker, and say who may use the admin API there.
type adminServerFlags struct {
	addr, advertise string
	access          access.Config
	masked          []string
	onListen        func(console string) // gets the console's URL for programs on this machine; may be nil
	descriptors     []string
}

func (a *adminServerFlags) add(flags *pflag.FlagSet) {
	cli.AddHostPort(flags, &a.addr, "admin-addr", cli.DefaultAdminAddr,
		"address for the console, health checks, readiness, metrics and the admin API; port 0 picks a free port")
	cli.AddHostPort(flags, &a.advertise, "admin-advertise", "", "address by which other workers reach the admin address; default: as it is listened on")
	flags.StringVar(&a.access.Tokens, "admin-tokens", "", "file with the tokens for the admin API; default for run: a token for this user on this machine")
	flags.StringVar(&a.access.TLSCert, "admin-tls-cert", "", "PEM file with the certificate of the admin address, which turns on TLS")
	flags.StringVar(&a.access.TLSKey, "admin-tls-key", "", "PEM file with its private key")
	flags.StringVar(&a.access.ClientCA, "admin-client-ca", "", "PEM file with the authorities of client certificates for the admin API")
	flags.StringSliceVar(&a.masked, "admin-mask", nil, "names of states whose values the admin API never shows, NAME,…; * stands for any text")
	flags.StringSliceVar(&a.descriptors, "admin-descriptors", nil, "descriptor sets of protobuf messages, FILE,…: the admin API shows and accepts their values as JSON")
}

// listen opens the admin address of a worker, and tells the worker the URL that it advertises to other workers.
func (a *adminServerFlags) listen(p *cli.Program, w *worker.Worker, metrics *prometheus.Registry) (*admin.Server, error) {
	server, err := admin.New(admin.Config{
		Addr: a.addr, Gatherer: metrics, Registerer: metrics, Logger: p.Log, Listen: p.Network.Listen, Dial: p.Network.Dial,
		Checks: []admin.Check{{Name: "worker", Ready: w.Ready}}, Alive: w.Alive,
		Worker: w.Control(), Web: w.Web(), Version: p.Version, Access: a.access, Masked: a.masked, Descriptors: a.descriptors, Advertise: a.advertise,
	})
	if err != nil {
		return nil, err
	}
	w.Control().Advertise(server.URL())
	if a.onListen != nil {
		scheme, _, _ := strings.Cut(server.URL(), "://")
		a.onListen(scheme + "://" + cli.DialAddress(server.Addr()))
	}
	return server, nil
}
