package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka services refuse settings that Apache Kafka takes, each with another error and another text. What is known:
//
//	Confluent Cloud  POLICY_VIOLATION  Config property 'max.message.bytes' with value '10485760' exceeded max limit of 8388608.
//	                                   Topic replication factor must be 3
//	MSK Serverless   INVALID_CONFIG    Amazon MSK Serverless can't alter topic configuration segment.bytes. Only the following …
//	Redpanda         INVALID_CONFIG    Not supported configuration entry
//
// So a refused topic is tried again without what the text names, or with the limit that it names, and where it names
// nothing with ever fewer settings. A refused creation leaves nothing behind, so a try costs only its time.

// Concession is a setting that the cluster does not give as wanted, and that the application runs with.
type Concession struct {
	Topic, Setting string
	// Found is what the topic has, or why it could not be given more.
	Found, Wanted string
	// Effect is what it costs.
	Effect string
}

// String is the concession on one line.
func (c Concession) String() string {
	return fmt.Sprintf("topic %s: %s is %s instead of %s: %s", c.Topic, c.Setting, c.Found, c.Wanted, c.Effect)
}

const (
	// mostTries bounds the tries to create one topic. Each setting may be refused once by name, and then guesses begin.
	mostTries = 32

	// usualReplication is the replication factor of services that take no other.
	usualReplication = 3

	replicationFactor = "replication factor"
)

// extras are settings that only make a restore faster or keep local state usable for longer.
var extras = []string{segmentMs, segmentBytes, minDirtyRatio, deleteRetentionMs}

// sizeLimits are the known limits of services for max.message.bytes, the largest first: 32 MiB and 20 MiB on dedicated
// clusters and on Redpanda Serverless, 8 MiB on the others, and Kafka's own default.
var sizeLimits = []int64{32 << 20, 20 << 20, 8 << 20, kafkaMaxMessageBytes}

// CreateTopic creates a topic with the wanted settings, or with those of them that the cluster takes; it tells the
// differences. A topic that exists is left as it is. It does not wait until the topic can be used.
func CreateTopic(ctx context.Context, cl *kgo.Client, wanted Topic) ([]Concession, error) {
	reasons := map[string]error{}
	guessed := false
	var last error
	queue := []Topic{wanted}
	for tries := 0; len(queue) > 0 && tries < mostTries; tries++ {
		next := queue[0]
		queue = queue[1:]
		err := next.create(ctx, cl)
		if err == nil {
			if guessed {
				next = next.restore(ctx, cl, wanted)
			}
			return concessions(wanted, next, reasons, last), nil
		}
		if forbidden(err) && exists(ctx, cl, wanted.Name) {
			return nil, nil
		}
		last = err
		if !aboutSettings(err) {
			return nil, err
		}
		setting, named := next.refused(err)
		changed, can := next.without(ctx, cl, setting, err)
		switch {
		case named && can:
			reasons[setting] = err
			queue = slices.Insert(queue, 0, changed)
		case named:
			return nil, err
		case !guessed:
			guessed, queue = true, next.guesses()
		}
	}
	return nil, last
}

// CreateOnDemand creates a topic that a running worker has found missing. It also makes the client forget that the topic was missing, because
// the client would otherwise answer the next look-up from its cache. A topic that another worker has just created is no error.
func CreateOnDemand(ctx context.Context, cl *kgo.Client, wanted Topic) error {
	_, err := CreateTopic(ctx, cl, wanted)
	if ctx.Err() == nil { // purging takes no context, and waits for as long as the client's request for metadata hangs
		cl.PurgeTopicsFromClient(wanted.Name)
	}
	return err
}

// exists looks for a topic that may not be created: Kafka refuses that before it looks whether there is one.
func exists(ctx context.Context, cl *kgo.Client, name string) bool {
	found, err := readTopics(ctx, cl, []string{name})
	return err == nil && len(found.topics) > 0
}

// aboutSettings tells whether a creation may succeed with other settings.
func aboutSettings(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) ||
		errors.Is(err, kerr.InvalidReplicationFactor) || errors.Is(err, kerr.UnknownServerError)
}

func (t Topic) create(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = int32(createTimeout.Milliseconds())
	req.Topics = append(req.Topics, t.request())
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return errors.New("the broker's answer does not contain the topic")
	}
	return refusal(&resp.Topics[0])
}

var (
	settingForm = regexp.MustCompile(`[a-z]+(?:\.[a-z]+)+`)
	numberForm  = regexp.MustCompile(`-?\d+`)
	defaultForm = regexp.MustCompile(`(?i)(larger|greater) than 0`)
	factorForm  = regexp.MustCompile(`(?i)replication.factor\D{0,40}must be (\d+)`)
)

// refused is the setting that a refusal is about. A text may go on with the settings that are allowed, so the first one
// counts.
func (t Topic) refused(err error) (setting string, named bool) {
	if errors.Is(err, kerr.InvalidReplicationFactor) || factorForm.MatchString(err.Error()) {
		return replicationFactor, true
	}
	for _, word := range settingForm.FindAllString(err.Error(), -1) {
		if _, is := t.Configs[word]; is {
			return word, true
		}
	}
	return "", false
}

// without gives in to the refusal of one setting: the value that the refusal allows, or none. It cannot for what the
// guarantees rest on.
func (t Topic) without(ctx context.Context, cl *kgo.Client, setting string, err error) (Topic, bool) {
	switch setting {
	case "", cleanupPolicy:
		return t, false
	case replicationFactor:
		factor, can := t.factor(ctx, cl, err)
		can = can && factor != t.Replication
		t.Replication = factor
		return t, can
	}
	sent := t.Configs[setting]
	if limit := limitIn(err.Error(), setting, sent); limit != "" && (setting != maxMessageBytes || number(limit) < number(sent)) {
		return t.with(setting, limit), true
	}
	if setting == maxMessageBytes {
		for _, limit := range sizeLimits {
			if limit < number(sent) {
				return t.with(setting, strconv.FormatInt(limit, 10)), true
			}
		}
	}
	return t.with(setting, ""), true
}

// factor is the replication factor that a refusal allows. The broker's default is unknown to Kafka before 2.4; a cluster
// that has too few brokers for its own default is not given fewer copies than somebody decided on.
func (t Topic) factor(ctx context.Context, cl *kgo.Client, refusal error) (int16, bool) {
	if m := factorForm.FindStringSubmatch(refusal.Error()); m != nil {
		return int16(number(m[1])), true
	}
	if t.Replication >= 0 || !defaultForm.MatchString(refusal.Error()) {
		return t.Replication, false
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // none; nil would be all
	md, err := req.RequestWith(ctx, cl)
	if err != nil || len(md.Brokers) == 0 {
		return t.Replication, false
	}
	return int16(min(usualReplication, len(md.Brokers))), true
}

// limitIn is the one number behind the name of the setting that is not the value sent, empty when there is none or more.
func limitIn(text, setting, sent string) (limit string) {
	_, after, _ := strings.Cut(text, setting)
	for _, n := range numberForm.FindAllString(after, -1) {
		if n == sent || n == limit {
			continue
		}
		if limit != "" {
			return ""
		}
		limit = n
	}
	return limit
}

// with is the topic with another value of a setting; an empty one leaves it out.
func (t Topic) with(setting, value string) Topic {
	t.Configs = maps.Clone(t.Configs)
	t.Configs[setting] = value
	if value == "" {
		delete(t.Configs, setting)
	}
	return t
}

// guesses are what to try when a refusal names nothing: what costs least first.
func (t Topic) guesses() (list []Topic) {
	for _, setting := range extras {
		t = t.with(setting, "")
	}
	list = append(list, t)
	size := number(t.Configs[maxMessageBytes])
	for _, limit := range sizeLimits {
		if limit < size {
			list = append(list, t.with(maxMessageBytes, strconv.FormatInt(limit, 10)))
		}
	}
	bare := t.with(maxMessageBytes, "")
	list = append(list, bare, bare.with(retentionBytes, ""), bare.with(retentionBytes, "").with(retentionMs, ""))
	if t.Replication < 0 {
		for _, other := range slices.Clone(list) {
			other.Replication = usualReplication
			list = append(list, other)
		}
	}
	return list
}

// restore sets what a guess left out and the cluster may take all the same.
func (t Topic) restore(ctx context.Context, cl *kgo.Client, wanted Topic) Topic {
	for _, setting := range []string{retentionMs, retentionBytes, maxMessageBytes} {
		value, is := wanted.Configs[setting]
		if is && t.Configs[setting] != value && alter(ctx, cl, t.Name, setting, value, false) == nil {
			t = t.with(setting, value)
		}
	}
	return t
}

// alter changes a setting of a topic, or only asks whether it may be changed.
func alter(ctx context.Context, cl *kgo.Client, topic, setting, value string, ask bool) error {
	c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	c.Name, c.Value = setting, kmsg.StringPtr(value)
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeTopic, topic
	r.Configs = append(r.Configs, c)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources, req.ValidateOnly = append(req.Resources, r), ask
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return err
	}
	for _, answer := range resp.Resources {
		if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// concessions are the differences between the topic that was wanted and the one that was created. other is the reason of
// those that no refusal named.
func concessions(wanted, created Topic, reasons map[string]error, other error) (list []Concession) {
	add := func(setting, value, got string) {
		why := reasons[setting]
		if why == nil {
			why = other
		}
		got = cmp.Or(got, "the cluster's default")
		list = append(list, Concession{
			Topic: wanted.Name, Setting: setting, Wanted: value, Found: fmt.Sprintf("%s (%s)", got, why), Effect: effectOf(setting),
		})
	}
	for _, setting := range slices.Sorted(maps.Keys(wanted.Configs)) {
		if got := created.Configs[setting]; got != wanted.Configs[setting] {
			add(setting, wanted.Configs[setting], got)
		}
	}
	if created.Replication != wanted.Replication && wanted.Replication >= 0 {
		add(replicationFactor, strconv.Itoa(int(wanted.Replication)), strconv.Itoa(int(created.Replication)))
	}
	return list
}

// effectOf is what it costs when the cluster decides on a setting.
func effectOf(setting string) string {
	switch setting {
	case maxMessageBytes:
		return "larger inputs go to the dead-letter topic"
	case retentionMs, retentionBytes:
		return "an application that is stopped for longer loses messages"
	case deleteRetentionMs:
		return "a restore that takes more than half of this time reads the changelog twice"
	case segmentMs, segmentBytes, minDirtyRatio:
		return "restoring the state to an empty disk takes longer"
	}
	return "the cluster has chosen the value"
}
