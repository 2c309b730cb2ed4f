package transaction

import "testing"

// Groups have stored these texts, and 0.9.0 reads them during a rolling upgrade.
func TestMetadataKeepsItsWords(t *testing.T) {
	for text, want := range map[string]Metadata{
		"statefun-kafka/1 w1/x/1 app-w1-0 guess": {Transaction: "w1/x/1", Producer: "app-w1-0", Guess: true},
		"statefun-kafka/1 w1/x/1 app-w1-0;read=120t;recording=r7;admin=http://w1:9090 sure": {
			Transaction: "w1/x/1", Producer: "app-w1-0", Reading: "120t", Recording: "r7", Admin: "http://w1:9090",
		},
	} {
		if got, ours, err := ParseMetadata(text); err != nil || !ours || got != want || want.String() != text {
			t.Errorf("%q is read as %+v (%t, %v), and written as %q", text, got, ours, err, want.String())
		}
	}
}

func TestMetadataCanBeReadWhateverTheAdminAddressIs(t *testing.T) {
	for admin, want := range map[string]string{"": "", "http://w1:9090": "http://w1:9090", "http://my host:9090": ""} {
		m, ours, err := ParseMetadata(Metadata{Transaction: "w1/x/1", Producer: "app-w1-0", Admin: admin}.String())
		if want := (Metadata{Transaction: "w1/x/1", Producer: "app-w1-0", Admin: want}); err != nil || !ours || m != want {
			t.Errorf("with admin address %q: %+v, %v, %v", admin, m, ours, err)
		}
	}
}
