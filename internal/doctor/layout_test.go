package doctor

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

// Who creates the topics of an application needs no right to read them. The command topics ends well for him, as before.
func TestALayoutThatMayNotBeReadIsAWarning(t *testing.T) {
	virtual.Test(t, testALayoutThatMayNotBeReadIsAWarning)
}

func testALayoutThatMayNotBeReadIsAWarning(t *testing.T) {
	c := newCluster(t, kfake.SeedTopics(1, "app-changelog"))
	cl := client(t, c)
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "app-changelog", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: "app-changelog", Err: kerr.TopicAuthorizationFailed, Count: -1})
	plan := &topics.Plan{ApplicationID: "app", Partitions: 1, Topics: []topics.Topic{{Name: "app-changelog", Exists: true}}}
	if err := CheckLayout(t.Context(), cl, plan); err != nil || len(plan.Warnings) != 1 || !strings.Contains(plan.Warnings[0], "may not read topic app-changelog") {
		t.Errorf("%v, warnings %q", err, plan.Warnings)
	}
}
