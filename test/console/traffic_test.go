package console

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/history"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

// faultsOfTheDrawing measures the diagram of the traffic as the browser has drawn it.
const faultsOfTheDrawing = `(() => {
	const faults = new Set(), frame = document.querySelector('.topology'), visible = frame.getBoundingClientRect();
	const name = shape => shape.parentNode.querySelector('title').textContent;
	for (const box of frame.querySelectorAll('.node rect')) {
		const r = box.getBoundingClientRect();
		if (r.left < visible.left || r.right > visible.right) faults.add(name(box) + ' is cut off');
		if (r.width < 150) faults.add(name(box) + ' is too small to read');
		for (const arrow of frame.querySelectorAll('.arrow path')) {
			for (let at = 3, end = arrow.getTotalLength(); at < end; at += 3) {
				if (box.isPointInFill(arrow.getPointAtLength(at))) faults.add(name(arrow) + ' is behind ' + name(box));
			}
		}
	}
	const rates = [...frame.querySelectorAll('.arrow text')];
	rates.forEach((one, i) => rates.slice(0, i).forEach(other => {
		const a = one.getBoundingClientRect(), b = other.getBoundingClientRect();
		if (a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom) faults.add('the rate of ' + name(one) + ' covers that of ' + name(other));
	}));
	return [...faults].join('\n');
})()`

// traffic is a history with messages along some ways, each of which is a list of names.
func traffic(t *testing.T, ways ...string) *history.Recorder {
	t.Helper()
	registry := prometheus.NewRegistry()
	flows := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "statefun_flow_messages_total"}, []string{"from", "to"})
	registry.MustRegister(flows)
	r := history.New(registry, func(context.Context) (map[string]int, error) { return map[string]int{}, nil })
	for ago := 3; ago >= 0; ago-- {
		for _, way := range ways {
			names := strings.Fields(way)
			for i, to := range names[1:] {
				flows.WithLabelValues(names[i], to).Add(600)
			}
		}
		if err := r.Sample(t.Context(), time.Now().Add(-time.Duration(ago)*history.Step)); err != nil {
			t.Fatal(err)
		}
	}
	return r
}

func TestTheTrafficFitsALaptopAndNoArrowIsBehindABox(t *testing.T) {
	t.Parallel()
	saga := []string{
		"orders shop/order shop/stock shop/shipping", "payments shop/order shop/bank", "shop/stock shop/order shop/order results",
		"orders shop/window shop/window revenue", "shop/window shop/order", "shop/order shop/audit",
	}
	for name, ways := range map[string][]string{
		"web-clients": {
			"orders shop/order shop/stock shop/order receipts", "parcels shop/order", "deliveries shop/stock", "web shop/order web", "web shop/stock web", "shop/order shop/shipping",
		},
		"four-layers":  saga,
		"five-layers":  append([]string{"shop/shipping shop/label shop/order"}, saga...),
		"seven-layers": append([]string{"shop/shipping shop/label shop/courier shop/mail shop/order"}, saga...),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, serveWith(t, controltest.New(4), access.Config{}, traffic(t, ways...)))
			b.do(chromedp.EmulateViewport(1300, 800))
			b.visit("/")
			b.shows("shop/shipping")
			if faults := ask(b, chromedp.Evaluate[string](faultsOfTheDrawing)); faults != "" {
				t.Error(faults)
			}
			b.shoot("traffic-" + name)
		})
	}
}
