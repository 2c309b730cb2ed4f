package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/backoff"
)

const (
	// probePause is between two tries while the coordinator of transactions is not there yet.
	probePause = 100 * time.Millisecond

	// attemptTimeout bounds one try: the client repeats what brokers refuse for as long as it may.
	attemptTimeout = 4 * time.Second

	// diagnoseTimeout bounds the look at the brokers' settings after a failed probe.
	diagnoseTimeout = 2 * time.Second

	// The key types of a FindCoordinator request.
	coordinatorOfGroups       = 0
	coordinatorOfTransactions = 1
)

// probeTransactions asks for a producer id under a transactional id that nothing else uses, and for the coordinator of the
// group, whose offsets every transaction commits. A cluster that cannot give them — mostly a single node whose topic of
// transactions, or of offsets, wants three copies — would otherwise hang the worker's first commit, or its join. refusal is what
// the cluster has answered, and err says that it could not be read. Either is ErrUnwritable if waiting may help.
func probeTransactions(ctx context.Context, cl *kgo.Client, applicationID string, timeout time.Duration) (refusal, err error) {
	timeout = cmp.Or(timeout, defaultProbeTimeout)
	id := applicationID + "-probe"
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	last, looked := errors.New("no answer"), time.Now()
	for {
		attempt, cancel := context.WithTimeout(bounded, attemptTimeout)
		lacks, err := "transactional id "+id, initProducer(attempt, cl, id)
		if err == nil || errors.Is(err, kerr.ConcurrentTransactions) { // another worker tries just now: transactions work
			lacks, err = "the offsets of group "+applicationID, findCoordinator(attempt, cl, coordinatorOfGroups, applicationID)
		}
		late := attempt.Err() != nil
		cancel()
		switch {
		case err == nil, errors.Is(err, kerr.GroupAuthorizationFailed): // the worker refuses that by its name
			return nil, nil
		case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
			return fmt.Errorf("try a transaction with transactional id %s: %w: allow Write and Describe on transactional ids that begin with %s-",
				id, err, applicationID), nil
		case ctx.Err() != nil, !kerr.IsRetriable(err) && !late:
			return nil, fmt.Errorf("try a transaction with transactional id %s: %w", id, err)
		case late, time.Since(looked) >= attemptTimeout:
			looked = time.Now()
			if found, err := Unwritable(bounded, cl, TransactionsTopic, OffsetsTopic); err == nil && len(found) > 0 {
				return nil, fmt.Errorf("%w: %s", ErrUnwritable, strings.Join(found, "; "))
			}
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			last = err
		}
		if !backoff.Sleep(bounded, probePause) {
			found, err := diagnose(ctx, cl)
			if err != nil {
				return nil, fmt.Errorf("try a transaction with transactional id %s: %w", id, err)
			}
			return found.explain(fmt.Errorf("no answer for %s within %s (%w)", lacks, timeout, last)), nil
		}
	}
}

// initProducer looks the coordinator up itself: the client would retry a missing one silently until the time is over, and the
// reason would be lost.
func initProducer(ctx context.Context, cl *kgo.Client, id string) error {
	if err := findCoordinator(ctx, cl, coordinatorOfTransactions, id); err != nil {
		return err
	}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = kmsg.StringPtr(id)
	req.TransactionTimeoutMillis = int32((10 * time.Second).Milliseconds())
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func findCoordinator(ctx context.Context, cl *kgo.Client, kind int8, key string) error {
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKey, find.CoordinatorKeys = kind, key, []string{key}
	coordinator, err := find.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(coordinator.ErrorCode); err != nil {
		return err
	}
	for _, c := range coordinator.Coordinators {
		if err := kerr.ErrorForCode(c.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// oneBroker is the advice for the usual reason why a new cluster has no coordinators.
const oneBroker = "a cluster of one broker needs transaction.state.log.replication.factor=1 and " +
	"transaction.state.log.min.isr=1 (and offsets.topic.replication.factor=1) in its settings"

// factorOf names the setting with which brokers create each topic of the coordinators.
var factorOf = map[string]string{TransactionsTopic: "transaction.state.log.replication.factor", OffsetsTopic: "offsets.topic.replication.factor"}

// askedOfTransactions are the settings whose values a refusal shows.
var askedOfTransactions = []string{factorOf[TransactionsTopic], "transaction.state.log.min.isr", factorOf[OffsetsTopic]}

// diagnosis is what the brokers tell about coordinators that do not answer.
type diagnosis struct {
	brokers    int
	topics     map[string]error // of the coordinators; nil for a topic that exists
	settings   map[string]string
	leaderless []string
}

// explain blames the settings only if a topic of the coordinators does not exist, and wants more replicas than there are brokers. The number of brokers alone
// proves nothing, because those that are down do not count.
func (d *diagnosis) explain(silence error) error {
	facts := []string{fmt.Sprintf("brokers: %d", d.brokers)}
	for _, key := range askedOfTransactions {
		if value, told := d.settings[key]; told {
			facts = append(facts, key+"="+value)
		}
	}
	found, hint := strings.Join(append(facts, d.leaderless...), ", "), ""
	for topic, fault := range d.topics {
		factor, untold := strconv.Atoi(d.settings[factorOf[topic]])
		switch {
		case errors.Is(fault, kerr.UnknownTopicOrPartition) && factor > d.brokers:
			return fmt.Errorf("transactions do not work on this cluster: %w; found %s: start more brokers, or lower these settings and restart the brokers; %s",
				silence, found, oneBroker)
		case fault != nil && d.brokers == 1 && (untold != nil || factor > 1):
			hint = "; if no broker is down: " + oneBroker
		}
	}
	return fmt.Errorf("%w: %w; found %s%s", ErrUnwritable, silence, found, hint)
}

// diagnose asks the brokers; an error means that they cannot be reached.
func diagnose(ctx context.Context, cl *kgo.Client) (*diagnosis, error) {
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr(TransactionsTopic)}, {Topic: kmsg.StringPtr(OffsetsTopic)}}
	md, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, fmt.Errorf("reach the brokers: %w", err)
	}
	d := &diagnosis{brokers: len(md.Brokers), topics: map[string]error{}, settings: map[string]string{}}
	for _, t := range md.Topics {
		d.topics[nameOf(t)] = kerr.ErrorForCode(t.ErrorCode)
		if why := unwritable(&t, 1); why != "" {
			d.leaderless = append(d.leaderless, why)
		}
	}
	slices.Sort(d.leaderless)
	if len(md.Brokers) == 0 {
		return d, nil
	}
	configs, _ := kadm.NewClient(cl).DescribeBrokerConfigs(ctx, md.Brokers[0].NodeID) // not everybody may read these, which explain allows for
	for _, r := range configs {
		for _, c := range r.Configs {
			d.settings[c.Key] = c.MaybeValue()
		}
	}
	return d, nil
}
