package httpout

import (
	"testing"
	"time"
)

func TestOneRefusalByOtherCodeOfTheSameVersionOutlastsASuccess(t *testing.T) {
	const refusal = "two codes share one version: tax is no field of Payment"
	withStep(t, whole(421, refusal), func(l *stepLab) {
		l.runs(1)
		pass(time.Second)
		l.becomes(whole(200, paid))
		l.runs(1)
		pass(time.Second)
		l.expect("troubles", l.troubles(), "step-refused: status 421 Misdirected Request: "+refusal)
		pass(sharedLately)
		l.expect("later troubles", l.troubles(), "")
	})
}
