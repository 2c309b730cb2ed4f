package topics_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/topics"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestDeadLettersExpireOnlyByTheChoiceOfOperatorOrCluster(t *testing.T) {
	const twoWeeks, oneDay = "1209600000", "86400000"
	for name, c := range map[string]struct {
		before, after string
		refusal       *kerr.Error
		isStopped     bool
		told          string // by the warnings afterwards
	}{
		"unchosen":          {before: twoWeeks, after: "-1", told: "to keep that limit"},
		"chosen":            {before: oneDay, after: oneDay},
		"without the right": {before: twoWeeks, after: twoWeeks, refusal: kerr.TopicAuthorizationFailed, isStopped: true},
		"capped":            {before: twoWeeks, after: twoWeeks, refusal: kerr.PolicyViolation, told: "the cluster refuses"},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				b := open(t)
				b.create(t, "names", 1, nil)
				b.create(t, "app-dead-letter", 1, map[string]string{"retention.ms": c.before})
				if c.refusal != nil {
					b.ControlKey(int16(kmsg.IncrementalAlterConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
						resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
						resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ErrorCode: c.refusal.Code}}
						return resp, nil, true
					})
				}
				p := plan(t, b, app("names"), topics.Options{})
				if isForetold := strings.Contains(fmt.Sprint(p.Concessions), "lacks AlterConfigs"); isForetold != (c.before == twoWeeks) {
					t.Errorf("before the start, the concessions are %v", p.Concessions)
				}
				err := p.Create(wait.Context(t), b.cl)
				if said := fmt.Sprint(p.Warnings, p.Concessions); !strings.Contains(said, c.told) || strings.Contains(said, "lacks AlterConfigs") {
					t.Errorf("after the start, the plan says %s", said)
				}
				if (err != nil) != c.isStopped || err != nil && !strings.Contains(err.Error(), "app-dead-letter --add-config retention.ms=-1") {
					t.Errorf("Create returns %v", err)
				}
				if got := configOf(t, b, "app-dead-letter", "retention.ms"); got != c.after {
					t.Errorf("retention.ms is %s, and should be %s", got, c.after)
				}
			})
		})
	}
}
