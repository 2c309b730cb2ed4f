// Package records has the commands that write and read the records of a topic: send, tail and bench.
package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// target is the topic that a command writes or reads, with the format of its records.
type target struct {
	cli.Cluster
	topic     string
	valueType string
	ingress   bool                // the module reads the topic
	declared  module.IngressTopic // how the module reads it
	format    module.Format
	registry  string        // id of the schema registry that the format uses
	schemas   *schemaWriter // nil if records are written without schemas
}

// withIngressTopic returns the target with the name and format of a topic that an ingress reads.
func (t target) withIngressTopic(it *module.IngressTopic) target {
	t.topic, t.ingress, t.format, t.registry = it.Topic, true, it.Format, it.Registry
	t.declared = *it
	if len(it.Types) > 0 {
		return t // no type holds for all records
	}
	switch it.Format.Value {
	case module.ValueText, module.ValueJSON, module.ValueConnectJSON, module.ValueDebezium, module.ValueRegistry:
		t.valueType = "" // the record has text, which the worker converts to the type
	default:
		t.valueType = it.ValueType
	}
	return t
}

// createCommand returns the command that creates the topic.
func (t target) createCommand() string {
	if t.Module == nil {
		return fmt.Sprintf("kafka-topics.sh --bootstrap-server %s --create --topic %s", strings.Join(t.Brokers, ","), t.topic)
	}
	reads := func(in module.Ingress) bool {
		return slices.ContainsFunc(in.Topics, func(it module.IngressTopic) bool { return it.Topic == t.topic })
	}
	if slices.ContainsFunc(t.Module.Ingresses, reads) {
		return "statefun-kafka topics --create --create-ingress"
	}
	return "statefun-kafka topics --create --topic " + t.topic
}

// flushSlack extends the wait for all acknowledgements, so that a record that times out is reported with its own error first.
const flushSlack = 5 * time.Second

type sendFlags struct {
	module    cli.ModuleFlags
	ingress   string
	topic     string
	valueType string
	schemas   schemaFlags
	json      []string
	timestamp string
	timeout   time.Duration
}

// NewSend returns the command send.
func NewSend(p *cli.Program) *cobra.Command {
	var flags sendFlags
	cmd := &cobra.Command{
		Use:   "send [KEY=VALUE]…",
		Short: "Write records to an ingress topic",
		Long: `Write records to an ingress topic and wait until the brokers have acknowledged them.

Give the records as arguments, with --json, or on standard input, one on each line. A record is key=value, or a JSON object
{"key":"…","value":…,"headers":{"…":"…"}}, whose value is sent as compact JSON. The value null makes a tombstone, a record
without a value. An object without a key makes a record without a key. If the topic has its id or type in a field or a header,
the command warns of a record that would reach no function, or another id than its key.

A record has the time at which it is sent, unless --timestamp or the field "timestamp" of its object gives another: a time like
2026-03-01T09:30:00Z, or milliseconds since 1970. The topic's retention counts from that time. Kafka can store a record twice
if its timestamp is a day old and its write is repeated, as after the restart of a broker.

Workers run on the real clock. To try another date, use a test kit.

If the topic's valueType is io.statefun.types/string, int, long, bool, float or double, the value is encoded as the SDKs
expect it. Values of every other type are sent as text.

If the topic has the format registry, give JSON: it is written with the latest schema of the subject TOPIC-value, as by an egress,
and the key with that of TOPIC-key. The same holds for an egress topic that has such a subject. Without a module, give --registry:
then keys have a schema if their subject exists. No schema is registered.

The records go to the brokers of --brokers. Without it they go to the "dev" on this machine that has the same application id
as the module, if there is one, else to the brokers in the module. Without --module too, they go to the only "dev" on this
machine. The output names the brokers. If a "dev" that may be meant does not answer within 5 s, nothing is sent.

The lines of "tail --output json" can be sent as they are. Their timestamps are not kept.`,
		Example: `  statefun-kafka send ada=hello     # to the dev that runs
  statefun-kafka send --module module.yaml ada=hello bob=hi
  statefun-kafka send --module module.yaml --ingress greeter/names < names.txt
  statefun-kafka send --module module.yaml --topic orders --json '{"key":"o-1","value":{"amount":3}}'
  statefun-kafka send --brokers 127.0.0.1:9092 --topic counts --type io.statefun.types/int ada=3
  statefun-kafka send --brokers kafka:9092 --registry http://registry:8081 --topic orders 'o-1={"amount":3}'`,
		RunE: func(cmd *cobra.Command, args []string) error { return runSend(cmd.Context(), p, flags, args) },
	}
	flags.module.AddForCluster(cmd.Flags())
	cmd.Flags().StringVar(&flags.ingress, "ingress", "", "ingress NAMESPACE/NAME to write to, if the module has several")
	cmd.Flags().StringVarP(&flags.topic, "topic", "t", "", "topic to write to; default: the ingress topic, if there is only one")
	cmd.Flags().StringVar(&flags.valueType, "type", "", "type of the values; default: the topic's valueType in the module")
	flags.schemas.add(cmd.Flags())
	cmd.Flags().StringArrayVar(&flags.json, "json", nil, `record as JSON, {"key":"…","value":…}; can be repeated`)
	cmd.Flags().StringVar(&flags.timestamp, "timestamp", "",
		"timestamp of the records that have none of their own, also as a local time or like 2h for two hours ago; default: the time of sending")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 30*time.Second, "how long to wait until a record is acknowledged")
	return cmd
}

func runSend(ctx context.Context, p *cli.Program, flags sendFlags, args []string) error {
	if err := checkPairs(args); err != nil {
		return err
	}
	timestamp, err := parseTimestamp(flags.timestamp, parseTimeFlag)
	if err != nil && flags.timestamp != "" {
		return cli.AsUsage(err)
	}
	to, err := flags.target(ctx, p)
	if err == nil {
		to, err = flags.withSchemas(ctx, p, to)
	}
	if err != nil {
		return err
	}
	defer to.schemas.close()
	// All arguments are parsed before the first record is sent, so that a mistake in the last one sends nothing.
	records, err := flags.records(ctx, args, to)
	if isRegistryError(err) {
		return err
	}
	if err != nil {
		return cli.AsUsage(err)
	}
	cl, err := to.OpenWriter(p, kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer cl.Close()
	reaching, cancelReaching := context.WithTimeout(ctx, flags.timeout)
	defer cancelReaching()
	if err := to.AwaitBroker(reaching, p, cl); err != nil {
		return err
	}
	// A signal ends the reading of records. Records that the client has by then are still flushed, up to their timeout.
	s := &sender{cl: cl, to: to, log: p.Log, preview: newPreview(ctx, to, p.Log), timestamp: timestamp, timeout: flags.timeout}
	err = s.sendAll(ctx, p, records)
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flags.timeout+flushSlack)
	defer cancel()
	if flushErr := cl.Flush(flushing); flushErr != nil && err == nil {
		err = fmt.Errorf("wait for acknowledgements: %w", flushErr)
	}
	acknowledged, failure := s.result()
	if errors.Is(err, errRefused) {
		err = nil // failure has the reason
	}
	err = errors.Join(err, failure)
	if err == nil || acknowledged > 0 {
		fmt.Fprintf(p.Out, "sent %s to topic %s at %s\n", cli.Count(acknowledged, "record"), to.topic, strings.Join(to.Brokers, ","))
	}
	return err
}

// target finds the topic in the module, or takes it from the flags alone.
func (f *sendFlags) target(ctx context.Context, p *cli.Program) (target, error) {
	m, err := f.module.LoadOrFindDev(ctx, p)
	switch {
	case err != nil:
		return target{}, err
	case m != nil:
	case f.ingress != "":
		return target{}, cli.Usagef("--ingress needs a module: give --module")
	case f.topic == "":
		return target{}, cli.Usagef("no topic: give --module, or --brokers and --topic%s", cli.UnlessDevRunsSuffix)
	default:
		on, err := f.module.ClusterWithoutModule()
		return target{Cluster: on, topic: f.topic, valueType: f.valueType}, err
	}
	on, err := f.module.Cluster(m)
	if err != nil {
		return target{}, err
	}
	t, err := chooseTopic(on, f.ingress, f.topic)
	if err != nil {
		return target{}, err
	}
	t.valueType = cmp.Or(f.valueType, t.valueType)
	return t, nil
}

// chooseTopic returns the only ingress topic that matches --ingress and --topic. A topic that is not in the module is accepted without a format.
func chooseTopic(on cli.Cluster, ingress, topic string) (target, error) {
	var matches []target
	var known, ids []string
	for _, in := range on.Module.Ingresses {
		ids = append(ids, in.ID.String())
		if ingress != "" && in.ID.String() != ingress {
			continue
		}
		for _, t := range in.Topics {
			if slices.Contains(known, t.Topic) {
				continue // an earlier ingress reads the topic too
			}
			known = append(known, t.Topic)
			if topic == "" || topic == t.Topic {
				matches = append(matches, target{Cluster: on}.withIngressTopic(&t))
			}
		}
	}
	switch {
	case ingress != "" && !slices.Contains(ids, ingress):
		return target{}, cli.Usagef("the module has no ingress %s: it has %s", ingress, strings.Join(ids, ", "))
	case ingress != "" && topic != "" && len(matches) == 0:
		return target{}, cli.Usagef("ingress %s does not read topic %s: it reads %s", ingress, topic, strings.Join(known, ", "))
	case len(matches) > 0 && (topic != "" || len(matches) == 1):
		return matches[0], nil
	case topic != "":
		return target{Cluster: on, topic: topic}, nil
	}
	if len(known) == 0 {
		return target{}, cli.Usagef("the module has no ingress topic: its functions get messages by HTTP")
	}
	return target{}, cli.Usagef("the module has several ingress topics: choose one of %s with --topic", strings.Join(known, ", "))
}

// withSchemas returns the target with its schemaWriter, which the caller closes.
func (f *sendFlags) withSchemas(ctx context.Context, p *cli.Program, to target) (_ target, err error) {
	to.schemas, err = f.schemas.open(ctx, p, to)
	if to.schemas == nil {
		return to, err
	}
	to.format = to.schemas.egress.Format
	if to.format.Value != module.ValueRegistry {
		return to, nil
	}
	if f.valueType != "" {
		to.schemas.close()
		return to, cli.Usagef("--type cannot be used for values with a schema, which says what they are")
	}
	to.valueType = ""
	return to, nil
}

// errRefused stops the sending after a broker has refused a record. sender.failure has the reason.
var errRefused = errors.New("a record was refused")

// sender produces records and counts the acknowledgements.
type sender struct {
	cl        *kgo.Client
	to        target
	log       *slog.Logger
	preview   *preview
	timestamp givenTime // for the records without one; zero means the time of sending
	timeout   time.Duration
	ofSeconds sync.Once // the warning of a timestamp that looks like seconds

	mu           sync.Mutex // guards the fields below, which the client's callbacks write
	acknowledged int
	failure      error // the first refusal
}

func (s *sender) result() (acknowledged int, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acknowledged, s.failure
}

// checkPairs checks that each argument is key=value. It runs first: a user who has given a module as an argument must learn that, and not that the
// module is missing.
func checkPairs(args []string) error {
	for _, arg := range args {
		_, err := parsePair(arg)
		switch {
		case err != nil && strings.HasPrefix(arg, "{"):
			return cli.Usagef(`%w; a record without a key is given as --json '{"value":%s}'`, err, arg)
		case err != nil && cli.LooksLikeModule(arg):
			return cli.Usagef("%w; a module is given with --module %s", err, arg)
		case err != nil:
			return cli.AsUsage(err)
		}
	}
	return nil
}

// records parses and checks the records of the command line. If there are none, the caller reads standard input.
func (f *sendFlags) records(ctx context.Context, pairs []string, to target) (records []inputRecord, err error) {
	parse := func(list []string, one func(string) (inputRecord, error)) {
		for _, text := range list {
			t, failure := one(text)
			if failure == nil && !isRegistryError(err) { // each record would repeat an error of the registry
				_, failure = t.encode(ctx, to)
			}
			err = errors.Join(err, failure)
			records = append(records, t)
		}
	}
	parse(pairs, parsePair)
	parse(f.json, func(text string) (inputRecord, error) { return parseJSON(text, to.valueType) })
	return records, err
}

func (s *sender) sendAll(ctx context.Context, p *cli.Program, records []inputRecord) error {
	if len(records) == 0 {
		if in, is := p.In.(*os.File); is && cli.IsTerminal(in) {
			fmt.Fprintln(p.Err, "type one record on each line, key=value or JSON; end with Ctrl-D")
		}
		return s.sendLines(ctx, p)
	}
	for _, t := range records {
		if err := s.send(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// sendLines sends the lines of standard input until the input ends or ctx is done. A blocked read cannot be cancelled, so its goroutine then ends
// with the process.
func (s *sender) sendLines(ctx context.Context, p *cli.Program) error {
	ended, warned := make(chan error, 1), false
	go func() {
		ended <- readLines(p.In, s.to.valueType, func(t inputRecord) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			if !warned && !(utf8.ValidString(t.key) && utf8.ValidString(t.value)) {
				warned = true
				p.Log.Warn("a record is not UTF-8 text, and is sent as it is: functions may not be able to read it, so save text as UTF-8", "key", t.key)
			}
			return s.send(ctx, t)
		})
	}()
	select {
	case err := <-ended:
		if ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return nil
}

// send produces a record asynchronously. It returns errRefused if an earlier record was refused.
func (s *sender) send(ctx context.Context, t inputRecord) error {
	r, err := t.encode(ctx, s.to)
	if err != nil {
		return err
	}
	if _, failure := s.result(); failure != nil {
		return errRefused
	}
	s.preview.look(r, t.key)
	given := cmp.Or(t.timestamp, s.timestamp)
	r.Timestamp = given.at
	if given.likeSeconds { // It is no error, because tests of windows use small numbers on purpose.
		s.ofSeconds.Do(func() {
			s.log.Warn("a timestamp is read as milliseconds since 1970: if it is in seconds, append 000",
				"timestamp", given.at.UnixMilli(), "means", given.at.UTC().Format(time.RFC3339))
		})
	}
	// The client's own timeout counts from the record's timestamp, and so would refuse an old record at once.
	delivering, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.timeout)
	s.cl.Produce(delivering, r, func(r *kgo.Record, err error) {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil {
			s.acknowledged++
		} else if s.failure == nil {
			s.failure = s.to.explainProduceError(r, err)
		}
	})
	return nil
}

func (t target) explainProduceError(r *kgo.Record, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("topic %s does not exist (%w): create it with: %s", r.Topic, err, t.createCommand())
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = kgo.ErrRecordTimeout
	}
	return fmt.Errorf("send the record with key %q to topic %s: %w", r.Key, r.Topic, err)
}
