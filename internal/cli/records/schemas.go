package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/egress"
	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/registry"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/internal/worker/deadletter"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// registryFlag is --registry.
type registryFlag struct{ text string }

func (f *registryFlag) add(flags *pflag.FlagSet) {
	flags.StringVar(&f.text, "registry", "", "URL of a schema registry, or the id of one in the module; default: the topic's registry in the module")
}

// find returns the registry of the flag, or else the module's registry for the topic, or else nil.
func (f *registryFlag) find(t target) (*module.Registry, error) {
	if t.Module != nil {
		if r := t.Module.Registry(cmp.Or(f.text, t.registry)); r != nil || f.text == "" {
			return r, nil
		}
	}
	if f.text == "" {
		return nil, nil
	}
	// The credentials of the module's registries must not be sent to another registry.
	r := &module.Registry{ID: module.DefaultRegistry}
	for one := range strings.SplitSeq(f.text, ",") {
		u, err := url.Parse(one)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" { // the error omits the text, which may have a password
			return nil, cli.Usagef("--registry: want a URL like https://registry.example.com, or the id of a registry in the module")
		}
		if strings.Contains(u.EscapedPath(), "@") { // errors would show the password as a part of the path
			return nil, cli.Usagef("--registry: write %%2F for a slash in a password")
		}
		r.URLs = append(r.URLs, strings.TrimRight(one, "/"))
	}
	for _, p := range t.Properties {
		forRegistry := func(prefix string) bool { return strings.HasPrefix(p.Key, prefix) }
		if slices.ContainsFunc([]string{"basic.auth.", "bearer.auth.", "schema.registry."}, forRegistry) {
			r.Properties = append(r.Properties, p)
		}
	}
	return r, nil
}

// onlyRegistry returns the registry of a module, or nil if it has none or several. Ids with the same URLs, as under dev, count as one registry.
func onlyRegistry(m *module.Module) *module.Registry {
	if m == nil || len(m.Registries) == 0 {
		return nil
	}
	first := &m.Registries[0]
	if slices.ContainsFunc(m.Registries, func(r module.Registry) bool { return !slices.Equal(r.URLs, first.URLs) }) {
		return nil
	}
	return first
}

// schemaFlags say with which schemas records are written.
type schemaFlags struct {
	registry                          registryFlag
	keySubject, valueSubject, message string
}

func (f *schemaFlags) add(flags *pflag.FlagSet) {
	f.registry.add(flags)
	f.addSubjects(flags)
}

// addSubjects defines the flags without --registry, for a command that always uses the module's registry.
func (f *schemaFlags) addSubjects(flags *pflag.FlagSet) {
	flags.StringVar(&f.keySubject, "key-subject", "", "subject with the schema of the keys; default: TOPIC-key")
	flags.StringVar(&f.valueSubject, "value-subject", "", "subject with the schema of the values; default: TOPIC-value")
	flags.StringVar(&f.message, "value-message", "", "full name of the Protobuf message of the values; default: the first one of the schema")
}

// A schemaWriter writes the records of a topic as an egress would.
type schemaWriter struct {
	egress module.Egress
	writer registry.Writer
}

// open returns the writer for a topic, or nil if its records have no schemas. The caller closes the writer.
func (f *schemaFlags) open(ctx context.Context, p *cli.Program, to target) (*schemaWriter, error) {
	r, err := f.registry.find(to)
	switch {
	case err != nil:
		return nil, err
	case r == nil && *f == schemaFlags{}:
		return writerOfEgress(ctx, p, to)
	}
	r = cmp.Or(r, onlyRegistry(to.Module))
	if r == nil {
		return nil, cli.Usagef("subjects and messages are those of a schema registry: give --registry")
	}
	w, err := newSchemaWriter(p, r, module.Egress{
		Format: to.format, ValueMessage: f.message,
		KeySubject: module.Subject(cmp.Or(f.keySubject, to.topic+"-key")), ValueSubject: module.Subject(cmp.Or(f.valueSubject, to.topic+"-value")),
	})
	if err != nil {
		return nil, err
	}
	hasKey := f.keySubject != ""
	if !hasKey && !to.ingress { // only the registry knows whether the keys have a schema
		hasKey, err = w.hasSubject(ctx, w.egress.KeySubject.Of(to.topic))
	}
	if err != nil {
		w.close()
		return nil, err
	}
	if hasKey {
		w.egress.Format.Key = module.KeyRegistry
	}
	if f.valueSubject != "" || f.message != "" || !to.format.UsesRegistry() && f.registry.text != "" {
		w.egress.Format.Value = module.ValueRegistry
	}
	return w, nil
}

// writerOfEgress returns a writer like that of the egress which writes the topic, or nil. Functions name the topics, so the only sign of that egress
// is a subject named after the topic.
func writerOfEgress(ctx context.Context, p *cli.Program, to target) (*schemaWriter, error) {
	if to.Module == nil || to.ingress || to.valueType != "" {
		return nil, nil
	}
	for _, e := range to.Module.Egresses {
		subject := e.ValueSubject
		if e.Format.Value != module.ValueRegistry {
			subject = e.KeySubject
		}
		if !e.Format.UsesRegistry() || !strings.Contains(string(subject), module.TopicPlaceholder) {
			continue
		}
		w, err := newSchemaWriter(p, to.Module.Registry(e.Registry), e)
		if err != nil {
			return nil, err
		}
		found, err := w.hasSubject(ctx, subject.Of(to.topic))
		if found {
			p.Log.Info("writing with schemas, as an egress does", "egress", e.ID.String(), "subject", subject.Of(to.topic))
			return w, nil
		}
		w.close()
		if err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(to.Module.Egresses, func(e module.Egress) bool { return e.Format.UsesRegistry() }) {
		p.Log.Warn("no subject is named after the topic, so records are sent without a schema; --value-subject names one", "topic", to.topic)
	}
	return nil, nil
}

func newSchemaWriter(p *cli.Program, r *module.Registry, spec module.Egress) (*schemaWriter, error) {
	client, err := registry.Open(r, registry.Options{Dial: p.Network.Dial})
	if err != nil {
		return nil, err
	}
	return &schemaWriter{egress: spec, writer: registry.Writer{Client: client, Since: time.Now()}}, nil
}

func (w *schemaWriter) close() {
	if w != nil {
		w.writer.Client.Close()
	}
}

func (w *schemaWriter) hasSubject(ctx context.Context, subject string) (bool, error) {
	_, err := w.writer.Latest(ctx, subject)
	if errors.Is(err, registry.ErrNoSubject) {
		return false, nil
	}
	return err == nil, err
}

// write encodes the key and the value of r with their schemas. Raw bytes of t stay unchanged.
func (w *schemaWriter) write(ctx context.Context, r *kgo.Record, t inputRecord) error {
	spec := w.egress
	if t.keyBytes != nil {
		spec.Format.Key = ""
	}
	if t.valueBytes != nil || t.tombstone {
		spec.Format.Value = ""
	}
	if spec.Format.Value == module.ValueRegistry {
		r.Value = quoteUnlessJSON(t.value)
	}
	r.Headers = slices.Clone(r.Headers) // WriteSchemas deletes some headers
	err := egress.WriteSchemas(ctx, r, &spec, w.writer)
	if errors.Is(err, registry.ErrNoSubject) {
		err = fmt.Errorf("%w. Another subject is chosen with --key-subject or --value-subject, and dev takes --schema SUBJECT=FILE", err)
	}
	if err != nil {
		return fmt.Errorf("the record with key %q: %w", t.key, err)
	}
	return nil
}

// isRegistryError reports whether the registry, and not a record, has caused an error.
func isRegistryError(err error) bool {
	return errors.Is(err, schemas.ErrPending) || errors.Is(err, registry.ErrNoSchema)
}

// A schemaReader decodes the records of a topic for tail.
type schemaReader struct {
	source schemas.Source // nil without a registry
	format module.Format
	// decodeUndeclared is set if the module gives the topic no registry. Every record that names a schema is decoded then.
	decodeUndeclared bool
	// hint is called for a value that names a schema and is not decoded.
	hint func(schema string)
}

// reader returns the schemaReader for a topic, and a function that closes it.
func (f *registryFlag) reader(ctx context.Context, p *cli.Program, from target) (s *schemaReader, done func(), err error) {
	r, err := f.find(from)
	if err != nil {
		return nil, nil, err
	}
	s = &schemaReader{format: from.format, decodeUndeclared: from.registry == ""}
	if r == nil && !from.ingress {
		r = onlyRegistry(from.Module)
	}
	advice := "give --registry to see them as JSON"
	if from.ingress {
		advice += ", and valueFormat: registry in the module for functions to get JSON"
	}
	s.hint = func(schema string) {
		p.Log.Info("values begin with the prefix of a schema registry: "+advice, "schema", schema)
		s.hint = func(string) {}
	}
	if r == nil {
		return s, func() {}, nil
	}
	client, err := registry.Open(r, registry.Options{Dial: p.Network.Dial})
	if err != nil {
		return nil, nil, err
	}
	s.source = client.Waiting(ctx, registry.ShowPatience)
	return s, client.Close, nil
}

// key decodes the key of a record. The result is zero for a key without a schema.
func (s *schemaReader) key(r *kgo.Record) registry.Shown {
	declared := s.format.Key == module.KeyRegistry
	if r.Key == nil || s.source == nil || !declared && (!s.decodeUndeclared || s.format.Key != "") {
		return registry.Shown{}
	}
	shown := registry.ShowKey(s.source, originalTopic(r), r.Key, ingress.Header(r.Headers, schemas.KeyHeader))
	if !declared {
		return dropWrongGuess(shown, r.Key)
	}
	return shown
}

// value decodes the value of a record. The result is zero for a value without a schema.
func (s *schemaReader) value(r *kgo.Record) registry.Shown {
	header := ingress.Header(r.Headers, schemas.ValueHeader)
	id, _, err := schemas.Split(r.Value, header)
	switch {
	case r.Value == nil:
	case s.format.Value == module.ValueRegistry:
		return registry.ShowValue(s.source, originalTopic(r), r.Value, header)
	case s.decodeUndeclared && s.source != nil:
		return dropWrongGuess(registry.ShowValue(s.source, originalTopic(r), r.Value, header), r.Value)
	case err == nil && len(r.Value) != longBytes:
		s.hint(id.String())
	}
	return registry.Shown{}
}

// originalTopic returns the topic whose subjects a record was written with. A dead letter names that topic in a header.
func originalTopic(r *kgo.Record) string {
	source := string(ingress.Header(r.Headers, deadletter.HeaderTopic))
	return cmp.Or(source[strings.LastIndexByte(source, ':')+1:], r.Topic) // the id of an ingress may precede the topic
}

// longBytes is the size of a Java long, whose bytes often begin like the prefix of a schema.
const longBytes = 8

// dropWrongGuess returns the zero value for bytes that may never have had a schema, so that tail reports no error for them.
func dropWrongGuess(shown registry.Shown, data []byte) registry.Shown {
	if shown.Schema == "" || shown.Err != nil && len(data) == longBytes {
		return registry.Shown{}
	}
	return shown
}
