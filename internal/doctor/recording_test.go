package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// findingsOf are those of one check, a line each.
func findingsOf(f *Facts, id string) (text string) {
	for _, v := range Judge(f).Findings {
		if v.ID == id {
			text += fmt.Sprintf("%s %s: %s\n", v.Status, v.Subject, v.Found)
		}
	}
	return text
}

func TestTheTopicOfRecordedCallsIsReadOnlyForAModuleThatRecords(t *testing.T) {
	virtual.Test(t, testTheTopicOfRecordedCallsIsReadOnlyForAModuleThatRecords)
}

func testTheTopicOfRecordedCallsIsReadOnlyForAModuleThatRecords(t *testing.T) {
	c := newCluster(t, kfake.SeedTopics(4, "orders"), kfake.SeedTopics(1, "app-recorded-calls"))
	m := loadModule(t, c.ListenAddrs()[0], "")
	if got := findingsOf(gather(t, m), "recording.topic"); got != "ok : the module records no calls\n" {
		t.Error(got)
	}
	m.Application.Recording = &module.Recording{}
	if got := findingsOf(gather(t, m), "recording.topic"); !strings.HasPrefix(got, "warning app-recorded-calls: has 1 partition, and the application ") {
		t.Error(got)
	}
}

// refusing gives a URL that refuses connections. Its port is the near end of a connection, so no other program can take it meanwhile.
func refusing(t *testing.T) string {
	server := httptest.NewServer(nil)
	t.Cleanup(server.Close)
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return "http://" + conn.LocalAddr().String()
}

func TestACanaryIsConnectedToBesideItsEndpoint(t *testing.T) {
	old, gone := httptest.NewServer(http.NotFoundHandler()), refusing(t)
	defer old.Close()
	m := &module.Module{Endpoints: []module.Endpoint{{
		Functions: module.Pattern{Namespace: "a", Name: "*"}, URLPathTemplate: old.URL, Canary: &module.Canary{URLPathTemplate: gone, Call: time.Second},
	}}}
	got := findingsOf(&Facts{Endpoints: probe(wait.Context(t), m), Unreachable: "not asked"}, endpointsCheck)
	if !strings.HasPrefix(got, "warning canary of a/*: "+gone) || !strings.Contains(got, "\nok a/*: "+old.URL) {
		t.Error(got)
	}
}
