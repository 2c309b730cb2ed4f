package docs

import "testing"

func TestTheWorkflowOfTheReadmeDoesWhatItSays(t *testing.T) {
	_, r := readerOf(t, "README.md")
	r.enter(`python -c 'from refunds import *
from statefun_kafka.testing import TestKit
kit = TestKit(app, repeat=True)
for order, cents in ("small", 500), ("approved", 20_000), ("late", 20_000):
    kit.send(refund, order, cents)
kit.advance(timedelta(days=1))
kit.send(refund, "approved", Approval("ada"))
kit.advance(timedelta(days=1))
kit.send(refund, "late", Approval("ada"))
print([(record.key, record.value) for record in kit.published("results")])'`)
	r.compare("[('small', 'refunded'), ('approved', 'refunded')]")
}
