package doctor

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"os"
)

// Service is what an HTTP egress sends requests to.
type Service struct {
	Egress, URL string
	Paused      bool
	// atEndpoint says that its requests go to an endpoint of functions, which has a check of its own.
	atEndpoint bool
	// Error is why it takes no connection, and Skipped why none was tried.
	Error, Skipped string
}

// probeServices connects to the service of each HTTP egress once. No request is sent: it may have effects.
func probeServices(ctx context.Context, s Settings) []Service {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	found := make([]Service, len(s.Module.HTTPEgresses))
	var steps []func()
	for i := range found {
		e, one := &s.Module.HTTPEgresses[i], &found[i]
		*one = Service{Egress: e.ID.String(), URL: e.Shown(), Paused: e.Paused}
		switch {
		case e.Endpoint != nil:
			one.atEndpoint = true
		case !s.Endpoints:
			one.Skipped = "--endpoints=false"
		case cmp.Or(os.Getenv("HTTPS_PROXY"), os.Getenv("https_proxy"), os.Getenv("HTTP_PROXY"), os.Getenv("http_proxy")) != "":
			one.Skipped = "the environment names a proxy"
		default:
			steps = append(steps, func() { one.Error = s.Module.Hide(connect(ctx, s, e.URL)) })
		}
	}
	together(steps...)
	return found
}

// connect says why the host of a URL takes no connection; empty: it does.
func connect(ctx context.Context, s Settings, address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "the URL cannot be read" // the error would quote it, with its secrets
	}
	dial := s.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])))
	if err != nil {
		return err.Error()
	}
	conn.Close()
	return ""
}

// servicesReachable looks for services whose requests would wait. Only the workers know which requests do.
func servicesReachable(f *Facts) []verdict {
	const look = "; statefun-kafka requests lists those that wait"
	var list []verdict
	for _, s := range f.Services {
		switch {
		case s.Paused:
			list = append(list, warning("set paused: false in the module"+look, "is paused in the module, so its requests wait").of(s.Egress))
		case s.atEndpoint:
			list = append(list, ok("sends to the %s: see the check of that endpoint", s.URL).of(s.Egress))
		case s.Error != "":
			list = append(list, warning("start the service, or correct url; until then its requests wait"+look, "%s: %s", s.URL, s.Error).of(s.Egress))
		case s.Skipped != "":
			list = append(list, unknown("", "%s not checked: %s", s.URL, s.Skipped).of(s.Egress))
		default:
			list = append(list, ok("%s: connected; statefun-kafka status shows whether its requests succeed", s.URL).of(s.Egress))
		}
	}
	if len(list) == 0 {
		list = append(list, ok("no HTTP egress is known"))
	}
	return list
}
