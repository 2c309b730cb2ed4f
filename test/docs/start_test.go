package docs

import (
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// startUsedCluster starts a broker that demands TLS and a password. Its topic names has two
// records, of which the group old-greeter has consumed the first.
func (r *reader) startUsedCluster() {
	r.t.Helper()
	authority, login := certs.NewAuthority(r.t), plain.Auth{User: "worker", Pass: "s3same"}
	serverTLS := &tls.Config{Certificates: authority.Issue(r.t, certs.Request{Name: "broker"}).TLS()}
	address := r.ports.Replace("kafka:9092")
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "names"),
		kfake.EnableSASL(), kfake.Superuser("PLAIN", login.User, login.Pass),
		kfake.ListenFn(func(network, _ string) (net.Listener, error) { return tls.Listen(network, address, serverTLS) }))
	r.must(err)
	r.t.Cleanup(func() {
		r.leave() // A worker needs the broker to stop.
		cluster.Close()
	})
	r.environment = append(r.environment, "KAFKA_USER="+login.User, "KAFKA_PASSWORD="+login.Pass,
		"KAFKA_CA_FILE="+certs.WriteFile(r.t, certs.CertPEM(authority.Cert)))

	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic("names"),
		kgo.DialTLSConfig(&tls.Config{RootCAs: authority.Pool()}), kgo.SASL(login.AsMechanism()))
	r.must(err)
	defer client.Close()
	r.must(client.ProduceSync(r.t.Context(), kgo.KeyStringRecord("Ada", "Consumed"), kgo.KeyStringRecord("Ada", "Unread")).FirstErr())
	var offsets kadm.Offsets
	offsets.AddOffset("names", 0, 1, -1)
	r.must(kadm.NewClient(client).CommitAllOffsets(r.t.Context(), "old-greeter", offsets))
}

func TestSlowAProgramRunsOnAnExistingClusterAsWritten(t *testing.T) {
	t.Parallel()
	p := find(t, "docs/start/your-kafka.md")
	latest := section(t, p, "### Start at the end of a topic")[0]
	groupOffsets := section(t, p, "### Continue at the offsets of another consumer group")[0]
	last := len(p.blocks) - 1
	for name, c := range map[string]struct {
		leftOut     []block
		firstOutput string
	}{
		"earliest":      {[]block{latest, groupOffsets}, "Ada=Consumed Ada, visit number 1"},
		"group-offsets": {[]block{latest}, "Ada=Unread Ada, visit number 1"},
		"latest":        {[]block{groupOffsets}, p.blocks[last].text},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newReader(t)
			r.activate()
			r.startUsedCluster()
			blocks := slices.Clone(p.blocks)
			blocks[last].text = c.firstOutput
			r.follow(p, slices.DeleteFunc(blocks, func(b block) bool { return slices.Contains(c.leftOut, b) }))
			r.enter("statefun-kafka topics --module config")
			if !slices.Contains(strings.Fields(r.printed), "greeter-changelog") {
				t.Errorf("the application has not kept its name:\n%s", r.printed)
			}
		})
	}
}

func TestSlowThePageForUsersOfOtherSystemsRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, "docs/start/coming-from.md")
	// The output can be visible before the worker has learned of its commit.
	r.after = map[string]func(){"-kafka tail ": func() { r.awaitAnswer("curl http://127.0.0.1:8080/shop/total/ada", `"cents"`) }}
	r.follow(p, p.blocks)
	r.stopLast()

	r.change("totals.py", "order.cents > 0", "1 / order.cents > 0")
	r.enter("statefun-kafka dev totals.py --module retries.yaml")
	r.enter(`statefun-kafka send 'o-2={"customer":"poison","cents":0}'`)
	r.enter("statefun-kafka tail --topic shop-dead-letter --from-start --max 1")
	r.compare("poison")
}
