package check_test

import (
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestValidateNamesCanariesAndTheRecording(t *testing.T) {
	t.Parallel()
	text := strings.NewReplacer(
		`spec: {id: shop,`, `spec: {id: shop, recording: {functions: [shop/*], calls: failed, share: 10%},`,
		`spec: {functions: shop/*,`, `spec: {functions: shop/*, canary: {urlPathTemplate: "http://127.0.0.1:2/", share: 5%},`,
	).Replace(web)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"validate", clitest.WriteModule(t, text, "127.0.0.1:1")})
	clitest.Has(t, out, "1 endpoint, canary for 5% of shop/*, ", ", recording failed calls for 10% of shop/*, 0 warnings")
}
