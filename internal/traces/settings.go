package traces

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Config says for which worker spans are made.
type Config struct {
	Application string
	Version     string // of this program
	// LookupEnv reads the environment; nil: os.LookupEnv.
	LookupEnv  func(string) (string, bool)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// environment reads variables as OpenTelemetry has them: an empty one is not set.
type environment struct {
	lookup   func(string) (string, bool)
	problems []string // that do not keep traces from being sent
}

// get returns the first of these variables that is set, and its name.
func (e *environment) get(names ...string) (value, name string) {
	for _, name := range names {
		if value, set := e.lookup(name); set && strings.TrimSpace(value) != "" {
			return strings.TrimSpace(value), name
		}
	}
	return "", ""
}

// otlp reads a variable of the exporter: the one for traces comes before the one for all signals.
func (e *environment) otlp(name string) (value, from string) {
	return e.get("OTEL_EXPORTER_OTLP_TRACES_"+name, "OTEL_EXPORTER_OTLP_"+name)
}

func (e *environment) problem(format string, args ...any) {
	e.problems = append(e.problems, fmt.Sprintf(format, args...))
}

// count reads a number above 0.
// mostCounted bounds a number of spans or milliseconds: a queue has its memory from the start.
const mostCounted = 1 << 20

func (e *environment) count(unset int, names ...string) int {
	value, name := e.get(names...)
	if name == "" {
		return unset
	}
	n, err := strconv.Atoi(value)
	if err != nil || n <= 0 || n > mostCounted {
		e.problem("%s=%s is no number from 1 to %d: %d holds", name, value, mostCounted, unset)
		return unset
	}
	return n
}

// FromEnvironment returns what the OTEL_ variables ask for, and nil if they ask for no traces. A variable that makes no sense does not
// keep a worker from its work, because it is often set for a whole machine and for other programs: the log says what is wrong with it.
func FromEnvironment(c Config) *Tracer {
	if c.LookupEnv == nil {
		c.LookupEnv = os.LookupEnv
	}
	env := &environment{lookup: c.LookupEnv}
	if !env.wanted() {
		env.report(c.Logger)
		return nil
	}
	to, err := env.destination()
	if err != nil {
		env.report(c.Logger)
		c.Logger.Error("traces are not sent", "error", err)
		return nil
	}
	t := &Tracer{application: c.Application, sampler: env.sampler(), propagates: env.propagates(), ids: env.ids()}
	t.exporter = newExporter(exporterConfig{
		destination: to, resource: env.resource(c), version: c.Version, log: c.Logger,
		queue: env.count(2048, "OTEL_BSP_MAX_QUEUE_SIZE"), batch: env.count(512, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE"),
		delay: time.Duration(env.count(5000, "OTEL_BSP_SCHEDULE_DELAY")) * time.Millisecond,
	}, c.Registerer)
	env.report(c.Logger)
	c.Logger.Info("traces are sent", "to", to.shown())
	return t
}

func (e *environment) report(log *slog.Logger) {
	for _, p := range e.problems {
		log.Warn("a setting of traces is invalid", "problem", p)
	}
}

// wanted reports whether traces are to be sent: somebody has named the exporter, or where it sends them.
func (e *environment) wanted() bool {
	disabled, _ := e.get("OTEL_SDK_DISABLED")
	exporters, _ := e.get("OTEL_TRACES_EXPORTER")
	_, endpoint := e.otlp("ENDPOINT")
	if strings.EqualFold(disabled, "true") {
		return false
	}
	if exporters == "" {
		return endpoint != ""
	}
	wanted := false
	for exporter := range strings.SplitSeq(exporters, ",") {
		switch exporter = strings.ToLower(strings.TrimSpace(exporter)); exporter {
		case "otlp":
			wanted = true
		case "none", "":
		default:
			e.problem("OTEL_TRACES_EXPORTER=%s is not supported: use otlp or none", exporter)
		}
	}
	return wanted
}

// destination is the collector, and how it is spoken to.
type destination struct {
	url      *url.URL
	header   http.Header
	timeout  time.Duration
	compress bool
	tls      *tls.Config
}

// shown is the URL without what may be a key.
func (d *destination) shown() string {
	bare := url.URL{Scheme: d.url.Scheme, Host: d.url.Host, Path: d.url.Path}
	return bare.String()
}

func (e *environment) destination() (d destination, err error) {
	if protocol, name := e.otlp("PROTOCOL"); protocol == "grpc" {
		return d, fmt.Errorf("%s=grpc is not supported: set it to http/protobuf, and the endpoint to the collector's port for HTTP, usually 4318", name)
	} else if protocol != "" && protocol != "http/protobuf" {
		e.problem("%s=%s is not supported: http/protobuf is used", name, protocol)
	}
	if d.url, err = e.endpoint(); err != nil {
		return d, err
	}
	if d.header, err = e.headers(); err != nil {
		return d, err
	}
	timeout, name := e.otlp("TIMEOUT")
	d.timeout = 10 * time.Second
	if n, err := strconv.Atoi(timeout); name != "" && (err != nil || n <= 0) {
		e.problem("%s=%s is no number of milliseconds: 10000 holds", name, timeout)
	} else if name != "" {
		d.timeout = time.Duration(n) * time.Millisecond
	}
	compression, name := e.otlp("COMPRESSION")
	d.compress = strings.EqualFold(compression, "gzip")
	if !d.compress && compression != "" && !strings.EqualFold(compression, "none") {
		e.problem("%s=%s is not supported: use gzip or none", name, compression)
	}
	d.tls, err = e.tls()
	return d, err
}

// endpoint is the URL for traces. That for all signals is the beginning of it.
func (e *environment) endpoint() (*url.URL, error) {
	value, name := e.get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
	if name == "" {
		value, name = e.get("OTEL_EXPORTER_OTLP_ENDPOINT")
		if name == "" {
			value = "http://localhost:4318"
		}
		value = strings.TrimRight(value, "/") + "/v1/traces"
	}
	u, err := url.Parse(value)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("%s has no URL such as http://collector:4318", name) // not the value, which may have a password
	}
	u.Path = cmp.Or(u.Path, "/")
	return u, nil
}

// headers reads key=value pairs whose values are written as in a URL.
func (e *environment) headers() (http.Header, error) {
	header := http.Header{}
	value, name := e.otlp("HEADERS")
	for pair := range strings.SplitSeq(value, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, value, is := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		key = strings.TrimSpace(key)
		if !is || key == "" || err != nil || strings.ContainsAny(key+value, "\r\n") || strings.ContainsAny(key, " :") {
			return nil, fmt.Errorf("%s is no list such as api-key=secret,other=value: a comma, a percent sign or a blank in a value is written as in a URL", name)
		}
		header.Set(key, value)
	}
	return header, nil
}

func (e *environment) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if file, name := e.otlp("CERTIFICATE"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s: %s has no PEM certificate", name, file)
		}
	}
	certificate, name := e.otlp("CLIENT_CERTIFICATE")
	key, _ := e.otlp("CLIENT_KEY")
	switch {
	case certificate == "" && key == "":
		return c, nil
	case certificate == "" || key == "":
		return nil, errors.New("OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY belong together: set both")
	}
	pair, err := tls.LoadX509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c, nil
}

func (e *environment) sampler() sampler {
	name, _ := e.get("OTEL_TRACES_SAMPLER")
	argument, _ := e.get("OTEL_TRACES_SAMPLER_ARG")
	ratio := 1.0
	rest, parentBased := strings.CutPrefix(strings.ToLower(name), "parentbased_")
	switch rest {
	case "always_on":
	case "always_off":
		ratio = 0
	case "traceidratio":
		if argument == "" {
			break
		}
		r, err := strconv.ParseFloat(argument, 64)
		if err != nil || !(r >= 0 && r <= 1) {
			e.problem("OTEL_TRACES_SAMPLER_ARG=%s is no share from 0 to 1: 1 holds", argument)
			break
		}
		ratio = r
	default:
		parentBased = true
		if name != "" {
			e.problem("OTEL_TRACES_SAMPLER=%s is not supported: parentbased_always_on holds", name)
		}
	}
	return sampler{parentBased: parentBased, below: share(ratio)}
}

// propagates reports whether the headers of W3C are read and written.
func (e *environment) propagates() bool {
	all, _ := e.get("OTEL_PROPAGATORS")
	if all == "" {
		return true
	}
	propagates := false
	for name := range strings.SplitSeq(all, ",") {
		switch name = strings.ToLower(strings.TrimSpace(name)); name {
		case "tracecontext":
			propagates = true
		case "none", "baggage", "":
		default:
			e.problem("OTEL_PROPAGATORS=%s is not supported: use tracecontext or none", name)
		}
	}
	return propagates
}

// ids reports whether spans name function instances: ids may be private.
func (e *environment) ids() bool {
	value, name := e.get("STATEFUN_TRACE_IDS")
	if name == "" {
		return true
	}
	ids, err := strconv.ParseBool(value)
	if err != nil {
		e.problem("%s=%s is neither true nor false: spans have no ids", name, value)
	}
	return ids
}

// resource says which process the spans are from.
func (e *environment) resource(c Config) []attribute {
	all := []attribute{text("telemetry.sdk.name", "statefun-kafka"), text("telemetry.sdk.language", "go"), text("telemetry.sdk.version", c.Version)}
	if host, err := os.Hostname(); err == nil {
		all = append(all, text("host.name", host))
	}
	set := func(key, value string) {
		for i := range all {
			if all[i].key == key {
				all[i].text = value
				return
			}
		}
		all = append(all, text(key, value))
	}
	set("service.name", c.Application)
	given, _ := e.get("OTEL_RESOURCE_ATTRIBUTES")
	for pair := range strings.SplitSeq(given, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		key, value, is := strings.Cut(pair, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		key = strings.TrimSpace(key)
		if !is || key == "" || err != nil {
			e.problem("OTEL_RESOURCE_ATTRIBUTES: %q is not key=value", pair)
			continue
		}
		set(key, value)
	}
	if name, _ := e.get("OTEL_SERVICE_NAME"); name != "" {
		set("service.name", name)
	}
	return all
}
