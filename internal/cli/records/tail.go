package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
	"github.com/statefun-kafka/statefun-kafka/internal/cli"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/module"
)

const (
	// topicPollInterval is the pause between two metadata requests for a topic that does not exist yet.
	topicPollInterval = 250 * time.Millisecond

	// topicWait limits the wait for such a topic without --timeout. The topic may be about to be created, or its name may be wrong.
	topicWait = time.Minute
)

type tailFlags struct {
	module    cli.ModuleFlags
	output    cli.OutputFlag
	topic     string
	valueType string
	registry  registryFlag
	fromStart bool
	max       int
	timeout   time.Duration
}

// NewTail returns the command tail.
func NewTail(p *cli.Program) *cobra.Command {
	var flags tailFlags
	cmd := &cobra.Command{
		Use:   "tail",
		Short: "Print the committed records of a topic as they arrive",
		Long: `Print the committed records of a topic as they arrive. Records of open or aborted transactions are not shown.

Each record is a line, key=value, or with --output json an object that also has topic, partition, offset, timestamp and
headers. It shows new records, and with --from-start existing ones too. If the topic does not exist, the command waits for it for a minute, or for
the --timeout. It ends with --max, --timeout or Ctrl-C. Only records of the same partition are in order.

Values with a schema are shown as JSON, with the id of the schema, and keys as the ids that functions get. If the registry does not
answer within 2 s, their bytes are shown. With --output json, keyBase64 and valueBase64 have the bytes too.

The brokers and the registry are chosen as by "send".`,
		Example: `  statefun-kafka tail --topic greetings     # of the dev that runs
  statefun-kafka tail --module module.yaml --topic greetings
  statefun-kafka tail --brokers 127.0.0.1:9092 --topic greetings --from-start --max 10 --output json
  statefun-kafka tail --module module.yaml --topic counts --type io.statefun.types/int
  statefun-kafka tail --brokers kafka:9092 --registry http://registry:8081 --topic orders`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runTail(cmd.Context(), p, flags) },
	}
	flags.module.AddForCluster(cmd.Flags())
	flags.output.Add(cmd.Flags())
	cmd.Flags().StringVarP(&flags.topic, "topic", "t", "", "topic to read")
	cmd.Flags().StringVar(&flags.valueType, "type", "", "type of the values, like io.statefun.types/int; default: for an ingress topic its valueType, else text")
	flags.registry.add(cmd.Flags())
	cmd.Flags().BoolVar(&flags.fromStart, "from-start", false, "start with the first record of the topic")
	cmd.Flags().IntVar(&flags.max, "max", 0, "end after this many records")
	cmd.Flags().DurationVar(&flags.timeout, "timeout", 0, "end after this time; fewer records than --max are an error then")
	return cmd
}

func runTail(ctx context.Context, p *cli.Program, flags tailFlags) error {
	asJSON, err := flags.output.IsJSON()
	if err != nil {
		return err
	}
	from, err := flags.source(ctx, p)
	if err != nil {
		return err
	}
	decoder, done, err := flags.registry.reader(ctx, p, from)
	if err != nil {
		return err
	}
	defer done()
	cl, err := from.OpenReader(p, kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) // a partition may end with a control record
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := from.AwaitBroker(ctx, p, cl); err != nil {
		return err
	}
	bounded := ctx
	if flags.timeout > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeout(ctx, flags.timeout)
		defer cancel()
	}
	wait := cmp.Or(flags.timeout, topicWait)
	print := textPrinter(p.Out, from.valueType)
	if asJSON {
		print = jsonPrinter(p.Out, from.valueType)
	}
	t := &tailer{cl: cl, brokers: from.Brokers, topic: from.topic, max: flags.max, wait: wait, print: func(r *kgo.Record) error { return print(decoder.decode(r)) }}
	err = t.run(bounded, p, flags.fromStart)
	switch {
	case ctx.Err() != nil:
		return nil // Ctrl-C is the normal end
	case t.metadataErr != nil && (bounded.Err() != nil || errors.Is(err, errNoTopic)):
		return fmt.Errorf("topic %s could not be read within %s: %w", from.topic, wait, t.metadataErr)
	case t.missing && (bounded.Err() != nil || errors.Is(err, errNoTopic)):
		return fmt.Errorf("topic %s does not exist, and was not created within %s; --timeout says how long to wait", from.topic, wait)
	case bounded.Err() != nil && flags.max > 0 && t.count < flags.max:
		return fmt.Errorf("topic %s: only %d of %d records arrived within %s", from.topic, t.count, flags.max, flags.timeout)
	case bounded.Err() != nil:
		if !t.started || t.hasUnread(ctx) {
			p.Log.Warn("the time is over before all records were read that the topic had at the start", "topic", from.topic, "timeout",
				flags.timeout.String(), "records", t.count)
		}
		return nil
	}
	return err
}

// source finds the topic to read. It may be any topic of the cluster, because functions name the egress topics, and the module does not.
func (f *tailFlags) source(ctx context.Context, p *cli.Program) (target, error) {
	m, err := f.module.LoadOrFindDev(ctx, p)
	switch {
	case err != nil:
		return target{}, err
	case m == nil && f.topic == "":
		return target{}, cli.Usagef("no topic: give --topic, and --module or --brokers%s", cli.UnlessDevRunsSuffix)
	case m == nil:
		on, err := f.module.ClusterWithoutModule()
		return target{Cluster: on, topic: f.topic, valueType: f.valueType}, err
	case f.topic == "":
		return target{}, cli.Usagef("no topic: give --topic. The module has %s; egress topics are named by the functions", strings.Join(namedTopics(m), ", "))
	}
	on, err := f.module.Cluster(m)
	if err != nil {
		return target{}, err
	}
	t := target{Cluster: on, topic: f.topic}
	for _, in := range m.Ingresses {
		for _, it := range in.Topics {
			if it.Topic == f.topic {
				t = t.withIngressTopic(&it)
			}
		}
	}
	t.valueType = cmp.Or(f.valueType, t.valueType)
	return t, nil
}

// namedTopics lists the topics that the module names, each with its role.
func namedTopics(m *module.Module) []string {
	var list []string
	for _, topic := range cli.IngressTopics(m) {
		list = append(list, topic+" (ingress)")
	}
	return append(list, m.Application.DeadLetter.Topic+" (dead-letter)")
}

// tailer reads one topic and prints its records.
type tailer struct {
	cl      *kgo.Client
	brokers []string
	topic   string
	max     int // 0 means no limit
	count   int
	// missing is set while the topic does not exist.
	missing bool
	// metadataErr is the retriable error of a topic that exists but cannot be read yet.
	metadataErr error
	// started is set once the start offsets are known.
	started bool
	// unread has what --from-start has left of the offsets that each partition had at the start of the command.
	unread map[int32]offsetRange
	wait   time.Duration // limits the wait for the topic
	print  func(*kgo.Record) error
}

// offsetRange has the offsets from next on that are below end.
type offsetRange struct{ next, end int64 }

// lastLookTimeout bounds hasUnread, which runs when the user's time is over.
const lastLookTimeout = 2 * time.Second

// hasUnread reports whether records may be left. Compaction can have removed the last ones of a log.
func (t *tailer) hasUnread(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lastLookTimeout)
	defer cancel()
	t.cl.PauseFetchTopics(t.topic) // or each look would wait behind a long poll
	for partition, left := range t.unread {
		if empty, err := cluster.New(t.cl).Empty(ctx, t.topic, partition, left.next, left.end-1); err != nil || !empty {
			return true
		}
	}
	return false
}

// errNoTopic means that the topic was not created in time.
var errNoTopic = errors.New("no such topic")

func (t *tailer) run(ctx context.Context, p *cli.Program, fromStart bool) error {
	offsets, err := t.awaitStartOffsets(ctx, p, fromStart)
	if err != nil {
		return err
	}
	t.started = true
	t.cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: offsets})
	p.Log.Info("reading", "topic", t.topic, "partitions", len(offsets), "from_start", fromStart, "brokers", strings.Join(t.brokers, ","))
	for {
		fetches := t.cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read topic %s: %w", t.topic, err)
		}
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			if left, is := t.unread[r.Partition]; is {
				t.unread[r.Partition] = offsetRange{r.Offset + 1, left.end}
			}
			if r.Attrs.IsControl() {
				continue
			}
			if err := t.print(r); err != nil {
				return err
			}
			t.count++
			if t.count == t.max {
				return nil
			}
		}
	}
}

// awaitStartOffsets waits for the topic and returns the start offsets. The end offsets are looked up now, and not with the first fetch, so that no record is
// missed that is sent after the start.
func (t *tailer) awaitStartOffsets(ctx context.Context, p *cli.Program, fromStart bool) (map[int32]kgo.Offset, error) {
	waited, began := false, time.Now()
	for {
		count, err := t.partitions(ctx)
		if err != nil {
			return nil, err
		}
		t.missing = count == 0
		if count > 0 {
			return t.listStartOffsets(ctx, count, fromStart || waited)
		}
		if !waited {
			waited = true
			p.Log.Info("the topic does not exist yet, waiting", "topic", t.topic, "at_most", t.wait.String())
		}
		if time.Since(began) > t.wait {
			return nil, errNoTopic
		}
		if !backoff.Sleep(ctx, topicPollInterval) {
			return nil, ctx.Err()
		}
	}
}

// partitions returns the partition count, and 0 while the topic does not exist.
func (t *tailer) partitions(ctx context.Context) (int, error) {
	req := kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr(t.topic)
	req.Topics = append(req.Topics, topic)
	md, err := req.RequestWith(ctx, t.cl)
	if err != nil {
		return 0, fmt.Errorf("look up topic %s: %w", t.topic, err)
	}
	if len(md.Topics) == 0 {
		return 0, nil
	}
	found := md.Topics[0]
	err = kerr.ErrorForCode(found.ErrorCode)
	t.metadataErr = nil
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return 0, nil
	case kerr.IsRetriable(err):
		t.metadataErr = err
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("look up topic %s: %w", t.topic, err)
	}
	return len(found.Partitions), nil
}

func (t *tailer) listStartOffsets(ctx context.Context, count int, fromStart bool) (map[int32]kgo.Offset, error) {
	admin := cluster.NewAdmin(t.cl)
	ends, err := admin.ListCommittedOffsets(ctx, t.topic)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, fmt.Errorf("look up the end of topic %s: %w", t.topic, err)
	}
	offsets := make(map[int32]kgo.Offset)
	if !fromStart {
		ends.Each(func(o kadm.ListedOffset) { offsets[o.Partition] = kgo.NewOffset().At(o.Offset) })
		return offsets, nil
	}
	starts, err := admin.ListStartOffsets(ctx, t.topic)
	if err != nil {
		return nil, fmt.Errorf("look up the start of topic %s: %w", t.topic, err)
	}
	t.unread = map[int32]offsetRange{}
	for p := range int32(count) {
		offsets[p] = kgo.NewOffset().AtStart()
		start, _ := starts.Lookup(t.topic, p)
		if end, is := ends.Lookup(t.topic, p); is && end.Offset > start.Offset {
			t.unread[p] = offsetRange{start.Offset, end.Offset}
		}
	}
	return offsets, nil
}
