package check_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

// An application may have services for its only outputs, and web clients for its only inputs.
const web = `kind: statefun-kafka.v1/application
spec: {id: shop, brokers: "BROKER"}
---
kind: io.statefun.endpoints.v2/http
spec: {functions: shop/*, urlPathTemplate: "http://127.0.0.1:1/statefun"}
---
kind: statefun-kafka.v1/http-ingress
spec:
  listen: 127.0.0.1:25000
  functions: [{function: shop/customer, valueType: shop/Order, types: []}]
---
kind: statefun-kafka.v1/http-egress
spec: {id: shop/bank, url: "https://127.0.0.1:1/"}
`

func TestValidateCountsHTTPEgressesAndIngresses(t *testing.T) {
	t.Parallel()
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, web, "127.0.0.1:1")})
	clitest.Has(t, out, "valid: application shop on 127.0.0.1:1, 1 endpoint, 1 HTTP ingress on 127.0.0.1:25000, 1 HTTP egress, 0 warnings")
	both := strings.Replace(clitest.Greeter, "BROKER", "127.0.0.1:1", 1) + "---\n" + web[strings.Index(web, "kind: statefun-kafka.v1/http-ingress"):]
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, both, "127.0.0.1:1")})
	clitest.Has(t, out, "1 ingress reading names, 1 HTTP ingress on 127.0.0.1:25000, 1 egress, 1 HTTP egress, 2 warnings")
}

func TestValidateNamesFilesOfHTTPEgressesAndIngressesThatAreNotThere(t *testing.T) {
	t.Parallel()
	text := strings.NewReplacer(`url: "https://127.0.0.1:1/"`, `url: "https://127.0.0.1:1/", trust_cacerts: /nowhere/ca.pem`,
		"listen: 127.0.0.1:25000", "listen: 127.0.0.1:25000\n  tokens: /nowhere/tokens\n  tls_cert: /nowhere/cert.pem\n  tls_key: /nowhere/key.pem").Replace(web)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, text, "127.0.0.1:1")})
	for _, file := range []string{"trust_cacerts: the file /nowhere/ca.pem", "tokens: the file /nowhere/tokens", "tls_cert: the file /nowhere/cert.pem", "tls_key: the file /nowhere/key.pem"} {
		clitest.Has(t, out, file+" does not exist on this machine")
	}
}

func TestAModuleWithoutIngressTopicSaysWhatIsMissing(t *testing.T) {
	t.Parallel()
	path := clitest.WriteModule(t, web, "127.0.0.1:1")
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"send", "--module", path, "c-7={}"})
	clitest.Has(t, stderr, "the module has no ingress topic: its functions get messages by HTTP")
	_, stderr = clitest.Run(t, clitest.ExitUsage, []string{"bench", "--module", path, "--topic", "orders", "c-7={}"})
	clitest.Has(t, stderr, "no ingress of the module reads a topic, which a benchmark fills")
}
