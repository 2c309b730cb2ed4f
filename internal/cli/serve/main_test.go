package serve_test

import (
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
)

func TestMain(m *testing.M) { clitest.Main(m) }
