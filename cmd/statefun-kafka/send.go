package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// flushSlack lets a record that has waited its time be reported by itself, with the reason, before the wait for all is given up.
const flushSlack = 5 * time.Second

type sendFlags struct {
	module    moduleFlags
	ingress   string
	topic     string
	valueType string
	schemas   schemaFlags
	json      []string
	timeout   time.Duration
}

func newSend(p *program) *cobra.Command {
	var flags sendFlags
	cmd := &cobra.Command{
		Use:   "send [KEY=VALUE]…",
		Short: "Write records to an ingress topic",
		Long: `Write records to an ingress topic and wait until the brokers have acknowledged them.

Give the records as arguments, with --json, or on standard input, one on each line. A record is key=value, or a JSON object
{"key":"…","value":…,"headers":{"…":"…"}}, whose value is sent as compact JSON. The value null makes a tombstone, a record
without a value. An object without a key makes a record without a key.

If the topic's valueType is io.statefun.types/string, int, long, bool, float or double, the value is encoded as the SDKs
expect it. Values of every other type are sent as text.

If the topic has the format registry, give JSON: it is written with the latest schema of the subject TOPIC-value, as by an egress,
and the key with that of TOPIC-key. The same holds for an egress topic that has such a subject. Without a module, give --registry:
then keys have a schema if their subject exists. No schema is registered.

The records go to the brokers of --brokers. Without it they go to the "dev" on this machine that has the same application id
as the module, if there is one, else to the brokers in the module. Without --module too, they go to the only "dev" on this
machine. The output names the brokers. If a "dev" that may be meant does not answer within 5 s, nothing is sent.

The lines of "tail --output json" can be sent as they are.`,
		Example: `  statefun-kafka send ada=hello     # to the dev that runs
  statefun-kafka send --module module.yaml ada=hello bob=hi
  statefun-kafka send --module module.yaml --ingress greeter/names < names.txt
  statefun-kafka send --module module.yaml --topic orders --json '{"key":"o-1","value":{"amount":3}}'
  statefun-kafka send --brokers 127.0.0.1:9092 --topic counts --type io.statefun.types/int ada=3
  statefun-kafka send --brokers kafka:9092 --registry http://registry:8081 --topic orders 'o-1={"amount":3}'`,
		RunE: func(cmd *cobra.Command, args []string) error { return runSend(cmd.Context(), p, flags, args) },
	}
	flags.module.addForCluster(cmd.Flags())
	cmd.Flags().StringVar(&flags.ingress, "ingress", "", "ingress NAMESPACE/NAME to write to, if the module has several")
	cmd.Flags().StringVarP(&flags.topic, "topic", "t", "", "topic to write to; default: the ingress topic, if there is only one")
	cmd.Flags().StringVar(&flags.valueType, "type", "", "type of the values; default: the topic's valueType in the module")
	flags.schemas.add(cmd.Flags())
	cmd.Flags().StringArrayVar(&flags.json, "json", nil, `record as JSON, {"key":"…","value":…}; can be repeated`)
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 30*time.Second, "how long to wait until a record is acknowledged")
	return cmd
}

func runSend(ctx context.Context, p *program, flags sendFlags, args []string) error {
	if err := checkPairs(args); err != nil {
		return err
	}
	to, err := flags.target(ctx, p)
	if err == nil {
		to, err = flags.withSchemas(ctx, p, to)
	}
	if err != nil {
		return err
	}
	defer to.schemas.close()
	// All are read before the first is sent: a slip in the last one leaves nothing half done.
	records, err := flags.records(ctx, args, to)
	if ofRegistry(err) {
		return err
	}
	if err != nil {
		return asUsage(err)
	}
	cl, err := to.writer(p, kgo.RecordDeliveryTimeout(flags.timeout), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer cl.Close()
	reaching, given := context.WithTimeout(ctx, flags.timeout)
	defer given()
	if err := to.reach(reaching, p, cl); err != nil {
		return err
	}
	// A signal ends the reading of records. What was handed over by then is still waited for, as long as a record may take.
	s := &sender{cl: cl, to: to}
	err = s.sendAll(ctx, p, records)
	flushing, cancel := context.WithTimeout(context.WithoutCancel(ctx), flags.timeout+flushSlack)
	defer cancel()
	if flushErr := cl.Flush(flushing); flushErr != nil && err == nil {
		err = fmt.Errorf("wait for acknowledgements: %w", flushErr)
	}
	acknowledged, failure := s.result()
	if errors.Is(err, errRefused) {
		err = nil // failure says why
	}
	err = errors.Join(err, failure)
	if err == nil || acknowledged > 0 {
		fmt.Fprintf(p.out, "sent %s to topic %s at %s\n", count(acknowledged, "record"), to.topic, strings.Join(to.brokers, ","))
	}
	return err
}

// target finds the topic in the module, or takes it from the flags alone.
func (f *sendFlags) target(ctx context.Context, p *program) (target, error) {
	m, err := f.module.inUse(ctx, p)
	switch {
	case err != nil:
		return target{}, err
	case m != nil:
	case f.ingress != "":
		return target{}, usagef("--ingress needs a module: give --module")
	case f.topic == "":
		return target{}, usagef("no topic: give --module, or --brokers and --topic%s", orDevelopment)
	default:
		on, err := f.module.clusterAlone()
		return target{kafkaCluster: on, topic: f.topic, valueType: f.valueType}, err
	}
	on, err := f.module.cluster(m)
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

// chooseTopic is the one topic that the names leave; a topic that the module does not have is taken as it is.
func chooseTopic(on kafkaCluster, ingress, topic string) (target, error) {
	var matches []target
	var known, ids []string
	for _, in := range on.module.Ingresses {
		ids = append(ids, in.ID.String())
		if ingress != "" && in.ID.String() != ingress {
			continue
		}
		for _, t := range in.Topics {
			if slices.Contains(known, t.Topic) {
				continue // of another ingress that reads it too
			}
			known = append(known, t.Topic)
			if topic == "" || topic == t.Topic {
				matches = append(matches, target{kafkaCluster: on}.readBy(&t))
			}
		}
	}
	switch {
	case ingress != "" && !slices.Contains(ids, ingress):
		return target{}, usagef("the module has no ingress %s: it has %s", ingress, strings.Join(ids, ", "))
	case ingress != "" && topic != "" && len(matches) == 0:
		return target{}, usagef("ingress %s does not read topic %s: it reads %s", ingress, topic, strings.Join(known, ", "))
	case len(matches) > 0 && (topic != "" || len(matches) == 1):
		return matches[0], nil
	case topic != "":
		return target{kafkaCluster: on, topic: topic}, nil
	}
	if len(known) == 0 {
		return target{}, usagef("the module has no ingress topic: its functions get messages by HTTP")
	}
	return target{}, usagef("the module has several ingress topics: choose one of %s with --topic", strings.Join(known, ", "))
}

// withSchemas gives a target its schemas, which the caller closes.
func (f *sendFlags) withSchemas(ctx context.Context, p *program, to target) (_ target, err error) {
	to.schemas, err = f.schemas.open(ctx, p, to)
	if to.schemas == nil {
		return to, err
	}
	to.format = to.schemas.as.Format
	if to.format.Value != module.ValueRegistry {
		return to, nil
	}
	if f.valueType != "" {
		to.schemas.close()
		return to, usagef("--type cannot be used for values with a schema, which says what they are")
	}
	to.valueType = ""
	return to, nil
}

// errRefused stops the sending; the sender keeps the reason.
var errRefused = errors.New("a record was refused")

// sender hands records to the client and counts what the broker acknowledged.
type sender struct {
	cl *kgo.Client
	to target

	mu           sync.Mutex // guards what follows, which the client's callbacks write
	acknowledged int
	failure      error // the first one
}

func (s *sender) result() (acknowledged int, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.acknowledged, s.failure
}

// checkPairs looks at the form of the arguments before anything else: who gives a module there has given none.
func checkPairs(args []string) error {
	for _, arg := range args {
		_, err := parsePair(arg)
		switch {
		case err != nil && isModule(arg):
			return usagef("%w; a module is given with --module %s", err, arg)
		case err != nil:
			return asUsage(err)
		}
	}
	return nil
}

// records are those of the command line; none: they come from standard input.
func (f *sendFlags) records(ctx context.Context, pairs []string, to target) (records []typed, err error) {
	parse := func(list []string, one func(string) (typed, error)) {
		for _, text := range list {
			t, failure := one(text)
			if failure == nil && !ofRegistry(err) { // which would be the same for each
				_, failure = t.record(ctx, to)
			}
			err = errors.Join(err, failure)
			records = append(records, t)
		}
	}
	parse(pairs, parsePair)
	parse(f.json, func(text string) (typed, error) { return parseJSON(text, to.valueType) })
	return records, err
}

func (s *sender) sendAll(ctx context.Context, p *program, records []typed) error {
	if len(records) == 0 {
		if in, is := p.in.(*os.File); is && isTerminal(in) {
			fmt.Fprintln(p.err, "type one record on each line, key=value or JSON; end with Ctrl-D")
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

// sendLines ends with the input or with ctx. A read that is under way cannot be ended, so it is left to itself then: the command
// ends, and the process with it.
func (s *sender) sendLines(ctx context.Context, p *program) error {
	ended, warned := make(chan error, 1), false
	go func() {
		ended <- readLines(p.in, s.to.valueType, func(t typed) error {
			if err := ctx.Err(); err != nil {
				return err
			}
			if !warned && !(utf8.ValidString(t.key) && utf8.ValidString(t.value)) {
				warned = true
				p.log.Warn("a record is not UTF-8 text, and is sent as it is: functions may not be able to read it, so save text as UTF-8", "key", t.key)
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

// send hands a record over, and stops at the first one that the broker refused.
func (s *sender) send(ctx context.Context, t typed) error {
	r, err := t.record(ctx, s.to)
	if err != nil {
		return err
	}
	if _, failure := s.result(); failure != nil {
		return errRefused
	}
	s.cl.Produce(context.WithoutCancel(ctx), r, func(r *kgo.Record, err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil {
			s.acknowledged++
		} else if s.failure == nil {
			s.failure = s.to.explainProduce(r, err)
		}
	})
	return nil
}

func (t target) explainProduce(r *kgo.Record, err error) error {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("topic %s does not exist (%w): create it with: %s", r.Topic, err, t.creation())
	}
	return fmt.Errorf("send the record with key %q to topic %s: %w", r.Key, r.Topic, err)
}
