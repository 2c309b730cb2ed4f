package topics_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// secured is a cluster with ACLs, and a client of a user who may do everything to the topics app-…, but create none unless create says so.
func secured(t *testing.T, create bool, seeds ...string) (admin bench, worker *kgo.Client) {
	t.Helper()
	operations := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs}
	if create {
		operations = append(operations, kmsg.ACLOperationCreate)
	}
	rights := []kfake.ACL{{Resource: kmsg.ACLResourceTypeTransactionalId, Name: "app-", Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: kmsg.ACLOperationAll, Allow: true}}
	for _, o := range operations {
		for _, name := range []string{"app-", "names"} {
			rights = append(rights, kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: name, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: o, Allow: true})
		}
	}
	c, err := virtual.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(2, seeds...),
		kfake.Superuser("PLAIN", "root", "secret"), kfake.User("PLAIN", "worker", "secret", rights...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	as := func(user string) *kgo.Client {
		cl, err := virtual.NewClient(kgo.SeedBrokers(c.ListenAddrs()...), kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	return bench{c, as("root")}, as("worker")
}

func TestATopicCreatedOnDemandIsFoundAtOnce(t *testing.T) {
	virtual.Test(t, testATopicCreatedOnDemandIsFoundAtOnce)
}

func testATopicCreatedOnDemandIsFoundAtOnce(t *testing.T) {
	_, worker := secured(t, true, "names")
	audit := topics.Audit("app")
	exists := func() bool { // kadm answers from the client's cache
		found, err := kadm.NewClient(worker).ListTopics(wait.Context(t), audit.Name)
		if err != nil {
			t.Fatal(err)
		}
		return found.Has(audit.Name)
	}
	if exists() {
		t.Fatal("the topic exists before it is created")
	}
	for range 2 { // the second time the topic exists already
		if err := topics.CreateOnDemand(wait.Context(t), worker, audit); err != nil || !exists() {
			t.Fatalf("the topic is not found after its creation: %v", err)
		}
	}
}

// Somebody else creates the topics. A worker's first change needs the one that tells of changes, and finds it.
func TestWorkersFindTheAuditTopicThatTheyMayNotCreate(t *testing.T) {
	virtual.Test(t, testWorkersFindTheAuditTopicThatTheyMayNotCreate)
}

func testWorkersFindTheAuditTopicThatTheyMayNotCreate(t *testing.T) {
	admin, worker := secured(t, false, "names")
	if _, err := topics.CreateTopic(wait.Context(t), worker, topics.Audit("app")); err == nil || !strings.Contains(err.Error(), "TOPIC_AUTHORIZATION_FAILED") {
		t.Fatalf("a topic that is not there, and may not be created: %v", err)
	}
	p := plan(t, admin, app("names"), topics.Options{Optional: true})
	if err := p.Create(wait.Context(t), admin.cl); err != nil {
		t.Fatal(err)
	}
	if at := slices.IndexFunc(p.Topics, func(t topics.Topic) bool { return t.Role == topics.RoleAudit }); at < 0 || !p.Topics[at].Exists || len(p.Missing()) > 0 {
		t.Errorf("created %+v", p.Topics)
	}
	if got := configOf(t, admin, "app-admin-audit", "retention.ms"); got != "31536000000" {
		t.Errorf("changes are kept for %s ms, want a year", got)
	}
	if _, err := topics.CreateTopic(wait.Context(t), worker, topics.Audit("app")); err != nil {
		t.Errorf("the topic is there: %v", err)
	}
}

func TestOnlyTheAuditTopicMayBeMissing(t *testing.T) {
	virtual.Test(t, testOnlyTheAuditTopicMayBeMissing)
}

func testOnlyTheAuditTopicMayBeMissing(t *testing.T) {
	admin, worker := secured(t, false, "names")
	if err := plan(t, admin, app("names"), topics.Options{}).Create(wait.Context(t), admin.cl); err != nil {
		t.Fatal(err)
	}
	p := plan(t, bench{admin.Cluster, worker}, app("names"), topics.Options{Optional: true})
	if err := p.Create(wait.Context(t), worker); err != nil || !strings.Contains(strings.Join(p.Warnings, "\n"), "may not create topic app-admin-audit: until it exists") {
		t.Errorf("%v, warnings %q", err, p.Warnings)
	}
	if p := plan(t, bench{admin.Cluster, worker}, app("names"), topics.Options{}); len(p.Missing()) > 0 {
		t.Errorf("a worker's start misses %v", p.Missing())
	}
}

// A service that has no place for another topic must not keep the command from its end: the application runs without this one.
func TestARefusedAuditTopicIsAWarning(t *testing.T) {
	virtual.Test(t, testARefusedAuditTopicIsAWarning)
}

func testARefusedAuditTopicIsAWarning(t *testing.T) {
	admin, _ := secured(t, true, "names")
	if err := plan(t, admin, app("names"), topics.Options{}).Create(wait.Context(t), admin.cl); err != nil {
		t.Fatal(err)
	}
	p := plan(t, admin, app("names"), topics.Options{Optional: true})
	admin.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.CreateTopics}, Topic: "app-admin-audit", Err: kerr.PolicyViolation, Count: -1})
	if err := p.Create(wait.Context(t), admin.cl); err != nil || !strings.Contains(strings.Join(p.Warnings, "\n"), "refuses to create topic app-admin-audit: until it exists") {
		t.Errorf("%v, warnings %q", err, p.Warnings)
	}
}
