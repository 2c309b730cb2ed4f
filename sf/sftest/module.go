package sftest

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/ingress"
	"github.com/statefun-kafka/statefun-kafka/internal/cron"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/sf/internal/plan"
)

// loadModule checks the generated module as a worker does, and takes its topics and schedules.
func (k *Kit) loadModule() error {
	dir, err := os.MkdirTemp("", "sftest")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // It has only the module.
	path := filepath.Join(dir, "generated.yaml")
	if err := os.WriteFile(path, moduleForTest(k.app), 0o600); err != nil {
		return err
	}
	m, err := module.Load([]string{path}, module.Options{Strict: true, Getenv: os.LookupEnv})
	if err != nil {
		return fmt.Errorf("a worker refuses the generated module:\n%w", err)
	}
	k.decoders = map[string]*ingress.Decoder{}
	for _, in := range m.Ingresses {
		for _, topic := range in.Topics {
			k.decoders[topic.Topic] = newDecoder(&in, topic)
		}
	}
	for _, s := range m.Schedules {
		times, err := cron.Parse(s.Cron, s.Zone)
		if err != nil {
			return err
		}
		k.schedules = append(k.schedules, &schedule{Schedule: s, times: times})
	}
	return nil
}

// moduleForTest leaves out the placeholders that only a deployment can fill, and adds the endpoints
// of other programs. The kit connects to none of these addresses.
func moduleForTest(app *plan.App) []byte {
	const nowhere = "http://127.0.0.1:1/"
	hasPlaceholder := func(text string) bool { return strings.Contains(text, "${") }
	own := *app
	own.Services, own.Origins = slices.Clone(app.Services), slices.DeleteFunc(slices.Clone(app.Origins), hasPlaceholder)
	for i := range own.Services {
		own.Services[i].Headers = nil
		if hasPlaceholder(own.Services[i].URL) {
			own.Services[i].URL = nowhere
		}
	}
	if hasPlaceholder(own.Registry) {
		own.Registry = nowhere
	}
	text, namespaces := own.Module(plan.DefaultAddresses), []string{app.Name}
	if !slices.ContainsFunc(app.Functions, hasInput) { // Only other programs send to it, and their module has the ingress.
		text = fmt.Appendf(text, "---\nkind: statefun-kafka.v1/http-ingress\nspec: {listen: %q, functions: [{function: %q, valueType: sftest/none}]}\n",
			plan.DefaultAddresses.Web, app.Functions[0].Name)
	}
	for _, f := range app.Functions {
		for _, receiver := range f.Sends {
			if namespace, _, _ := receiver.Split(); !slices.Contains(namespaces, namespace) {
				namespaces = append(namespaces, namespace)
				text = fmt.Appendf(text, "---\nkind: io.statefun.endpoints.v2/http\nspec: {functions: %q, urlPathTemplate: %q}\n", namespace+"/*", nowhere)
			}
		}
	}
	return text
}

func hasInput(f *plan.Function) bool {
	return len(f.Topics)+len(f.Web.Types)+len(f.Read) > 0 || f.Schedule != nil
}

func newDecoder(in *module.Ingress, topic module.IngressTopic) *ingress.Decoder {
	if topic.Format.Key == module.KeyRegistry {
		topic.Format.Key = module.KeyText
	}
	if topic.Format.Value == module.ValueRegistry {
		topic.Format.Value = module.ValueJSON
	}
	d := ingress.NewDecoder(in, &topic, func(protocol.TypeName) bool { return true }, 0)
	// With a new id, sf.Once does not take the records for those that an earlier test has written.
	var id [16]byte
	_, _ = rand.Read(id[:]) // It never fails.
	d.ReadPartition(topic.Topic, id, 0)
	return d
}
