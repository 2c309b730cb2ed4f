package docs

import "testing"

const mapsPage = "docs/write/maps.md"

func TestSlowTheGuideToMapsRunsAsWritten(t *testing.T) {
	t.Parallel()
	p, r := readerOf(t, mapsPage)
	r.follow(p, section(t, p, "## An example"))
	r.follow(p, section(t, p, "## Test it"))
}

// The code from before the move is the guide's first example with a dict in place of its map.
func TestSlowAStoredDictMovesIntoAMapAsWritten(t *testing.T) {
	t.Parallel()
	_, r := readerOf(t, mapsPage)
	r.change("merchants.py", "sf.Map[str, int] = field(default_factory=sf.Map)", "dict[str, int] = field(default_factory=dict)")
	r.enter("bin/statefun-kafka broker")
	r.enter("statefun-kafka module moved.py --url http://127.0.0.1:8000/ --brokers kafka:9092 > module.yaml")
	r.enter("bin/statefun-kafka topics --module module.yaml --create --create-ingress --topic totals")
	r.enter("bin/statefun-kafka run --module module.yaml --state-dir /var/lib/statefun --worker-id worker-0")
	r.enter("statefun-kafka serve merchants.py --port=8000")
	r.enter(`bin/statefun-kafka send --module module.yaml 'ada={"id":"o-1","cents":500}' 'ada={"id":"o-2","cents":200}'`)
	r.enter("bin/statefun-kafka tail --module module.yaml --topic totals --from-start --max 2")
	r.stopLast()

	r.enter("statefun-kafka serve moved.py --port=8000")
	r.enter(`bin/statefun-kafka send --module module.yaml 'ada={"id":"o-1","cents":100}'`)
	r.enter("bin/statefun-kafka tail --module module.yaml --topic totals --from-start --max 3")
	// The first order would be back at 500 cents if the dict were still stored.
	r.enter(`bin/statefun-kafka send --module module.yaml 'ada={"id":"o-1","cents":10}' 'ada={"id":"o-2","cents":40}'`)
	r.enter("bin/statefun-kafka tail --module module.yaml --topic totals --from-start --max 5")
	r.compare("ada=500\nada=700\nada=300\nada=210\nada=50")
}
