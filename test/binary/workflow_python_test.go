package binary

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/process"
	"github.com/statefun-kafka/statefun-kafka/test/harness/realkafka"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

const cancelType = "application/vnd.statefun.workflow/Cancel"

// One worker has testdata/travel in its own process, and gets the generated module of hotel.py as a second file.
func TestWorkflowsInGoAndInPythonWorkTogether(t *testing.T) {
	t.Parallel()
	goSide, inPython := newShop(t, build(t, read(t, "testdata/travel/main.go"))), python(t, "testdata")
	var err error
	inPython.path, err = sdks.WebLibraries(t.Context()) // The client needs more than the SDK.
	must(t, err)
	pythonSide, server := &shop{program: goSide.program, web: realkafka.FreeAddress(t), out: goSide.out}, realkafka.FreeAddress(t)
	_, port, _ := strings.Cut(server, ":")
	process.Run(t, t.TempDir(), "python", inPython.command(t.Context(), "-m", "statefun_kafka", "serve", "hotel.py", "--port", port))
	module, err := inPython.command(t.Context(), "-m", "statefun_kafka", "module", "hotel.py", "--url", "http://"+server+"/", "--web-addr", pythonSide.web).Output()
	must(t, err)
	goSide.run(t, "", "--application-id", "shop", "--module", write(t, filepath.Join(goSide.folder, "hotel.yaml"), string(module)))

	t.Run("Go calls Python", goSide.callsPython)
	t.Run("Python calls Go", pythonSide.callsGo)
	var console struct{ Token string }
	link, err := goSide.command(t.Context(), "console", "--output", "json", "--admin", goSide.admin).Output()
	must(t, errors.Join(err, json.Unmarshal(link, &console)))
	for _, status := range []string{"ask", "read"} {
		t.Run("Python's client has to "+status+" the status", func(t *testing.T) {
			out, err := inPython.command(wait.Context(t), "traveller.py", "http://"+goSide.web, "http://"+goSide.admin, status, console.Token).CombinedOutput()
			const want = `unknown
running ['receive Seat'] {'code': 'Zürich <1>'} 1
[('running', ['receive Seat'])]
refused 409
Ticket(code='Zürich <1>', row=7) done
SoldOut: book the flight: no seat is left / failed
cancelled
`
			if err != nil || string(out) != want {
				t.Errorf("%v\n%s\nwant\n%s", err, out, want)
			}
		})
	}
}

func (s *shop) callsPython(t *testing.T) {
	s.post(t, "/shop/trip/t1", `{"what":"any"}`, 200, "room 9007199254740993 with [Frühstück]")
	s.post(t, "/shop/trip/t2", `{"what":"sold out"}`, 200, "Go has caught Full: no suite is left")
	s.post(t, "/shop/trip/t3", `{"what":"late"}`, 200, "Go has caught Timeout")
	s.post(t, "/shop/trip/t4", `{"what":"broken"}`, 422, "the step reserve failed in attempt 1: OSError: the hotel is down")
	s.publishes(t, "t4", "Go has undone the trip")

	s.post(t, "/shop/trip/t5", `{"what":"wait"}`, 202, "", "Prefer", "respond-async")
	s.publishes(t, "t5", "Python waits")
	s.post(t, "/shop/trip/t5", "{}", 204, "", "Content-Type", cancelType)
	s.publishes(t, "t5", "Python waits", "Python has undone the stay", "Go has undone the trip")
	s.shows(t, "cancelled", "workflows", "show", "shop/trip/t5")
}

func (s *shop) callsGo(t *testing.T) {
	s.post(t, "/hotel/tour/u1", `{"what":"any"}`, 200, "in row 9007199254740993")
	s.post(t, "/hotel/tour/u2", `{"what":"sold out"}`, 200, "Python has caught SoldOut: book the flight: no seat is left")
	s.post(t, "/hotel/tour/u3", `{"what":"late"}`, 200, "Python has caught Timeout")
	s.post(t, "/hotel/tour/u4", `{"what":"broken"}`, 422, "the step book failed in attempt 1: the airline is down")

	s.post(t, "/hotel/tour/u5", `{"what":"wait"}`, 202, "", "Prefer", "respond-async")
	s.publishes(t, "u5", "Go waits")
	s.post(t, "/hotel/tour/u5", "{}", 204, "", "Content-Type", cancelType)
	s.publishes(t, "u5", "Go waits", "Go has undone the flight", "Python has undone the tour")
}
