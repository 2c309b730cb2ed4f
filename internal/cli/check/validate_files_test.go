package check_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestValidateNamesFilesThatAreNotThere(t *testing.T) {
	t.Parallel()
	text := strings.Replace(clitest.Greeter, "  consumerGroupId: greeter\n",
		"  consumerGroupId: greeter\n  properties:\n    - security.protocol: SSL\n    - ssl.truststore.location: /nowhere/trust.jks\n", 1)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, text, "127.0.0.1:1")})
	clitest.Has(t, out, "warning: property ssl.truststore.location: the file /nowhere/trust.jks does not exist on this machine")
}

func TestAMissingFileGivesAwayNoSecret(t *testing.T) {
	t.Parallel()
	text := strings.Replace(clitest.Greeter, "  consumerGroupId: greeter\n",
		"  consumerGroupId: greeter\n  properties:\n    - ssl.truststore.location: /nowhere/${STORE_TOKEN}\n", 1)
	out, said := clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, text, "127.0.0.1:1")}, clitest.WithEnv("STORE_TOKEN", "hunter22"))
	clitest.Has(t, out, "the file /nowhere/${STORE_TOKEN} does not exist on this machine")
	if strings.Contains(out+said, "hunter22") {
		t.Errorf("the secret is shown:\n%s%s", out, said)
	}
}
