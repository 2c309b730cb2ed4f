package sdks

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/control/recording"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/rehearsal"
	"github.com/statefun-kafka/statefun-kafka/test/harness/sdks"
)

// A script is what a function of this suite does. So a change is planted by giving a saved call another script, after the SDK's answer to the
// first one was saved. The id of the call is the kind of difference that has to be found.
type plant struct{ id, before, after string }

var plants = []plant{
	{"equal", "count;send other x a;send other y b;after 1000 - other x c", "send other y b;count;after 1000 - other x c;send other x a"},
	{"no-longer-fails", "count", "count"}, // saved as failed
	{"state", "set text a", "set text b"},
	{"message-missing", "count;send other x a", "count"},
	{"message-added", "count", "count;send other x a"},
	{"message-changed", "send other x a", "send other x b"},
	{"delayed-missing", "count;after 1000 - other x a", "count"},
	{"delayed-added", "count", "count;after 1000 - other x a"},
	{"delayed-changed", "after 1000 - other x a", "after 2000 - other x a"},
	{"record-missing", "count;egress a", "count"},
	{"record-added", "count", "egress a;count"},
	{"record-changed", "egress a", "egress b"},
	{"order", "send other x a;send other x b", "send other x b;send other x a"},
	{"fails", "count", "throw"}, // the last one, because it may take the process with it
}

// What noisy replaces in each request, by a text of the same length.
const (
	someID     = "RANDOM-RANDOM-RANDOM-RANDO"
	someMillis = "MILLISECONDS_"
	someTime   = "YYYY-MM-DDThh:mm:ssZ"
)

const noise = "count;set text " + someID + ";set large " + someMillis + ";send other " + someID + " " + someTime +
	";after 1000 " + someID + " other self " + someID + ";egress " + someID + ";egress " + someTime

// rehearsals run one test of the command rehearse with each SDK. It needs no broker, so once is enough.
func (th *theatre) rehearsals(name string, test func(*rehearser) error) {
	th.t.Helper()
	if !th.first {
		return
	}
	began := time.Now()
	var all sync.WaitGroup
	for _, s := range th.stages {
		r := &rehearser{program: th.app.program, sdk: s.sdk, host: "127.0.0.1:" + th.functions[s.sdk.Name].port, folder: th.t.TempDir()}
		all.Go(func() { th.note(outcome{s.sdk.Name, name, test(r), ""}) })
	}
	all.Wait()
	th.took(began, "%s", name)
}

type rehearser struct {
	program, host, folder string
	sdk                   sdks.SDK
}

func (r *rehearser) file() string { return filepath.Join(r.folder, "calls.jsonl") }

// call is one without an answer. Its state number is 41.
func (r *rehearser) call(id, script string) *recording.Call {
	c := &recording.Call{
		Head:   recording.Head{Outcome: recording.Answered},
		Target: protocol.Address{Type: protocol.TypeName{Namespace: r.sdk.Name, Name: "script"}, ID: id},
		States: []protocol.StateValue{{Name: "number", Type: protocol.TypeInt, Value: protocol.SimpleFixed32(41), Present: true}},
		Inputs: r.inputs(script),
	}
	if r.sdk.Legacy {
		c.Generation = protocol.Generation2
		c.States = []protocol.StateValue{{Name: "number", Type: wrappers + "Int32Value", Value: []byte{8, 41}, Present: true}, {Name: "text"}, {Name: "large"}}
	}
	return c
}

const wrappers = "type.googleapis.com/google.protobuf."

func (r *rehearser) inputs(script string) []recording.Input {
	typename := protocol.TypeString
	if r.sdk.Legacy {
		typename = wrappers + "StringValue"
	}
	return []recording.Input{{Argument: protocol.AppendTypedValue(nil, typename, protocol.SimpleString([]byte(script)))}}
}

func (r *rehearser) save(calls []*recording.Call) error {
	var b bytes.Buffer
	for _, c := range calls {
		_ = rehearsal.WriteCall(&b, c) // a buffer takes everything
	}
	return os.WriteFile(r.file(), b.Bytes(), 0o600)
}

// run rehearses the file.
func (r *rehearser) run(host string, wantCode int, more ...string) (report rehearsal.Report, err error) {
	cmd := exec.Command(r.program, append([]string{"rehearse", "--calls", r.file(), "--url", "http://" + host + "/statefun",
		"--pause", "0s", "--timeout", "1m", "--concurrency", "1", "--output", "json"}, more...)...)
	out, err := cmd.Output()
	if cmd.ProcessState.ExitCode() != wantCode {
		return report, errors.Join(fmt.Errorf("rehearse %v did not end with %d:\n%s", more, wantCode, out), err)
	}
	return report, json.Unmarshal(out, &report)
}

// record gives calls the answers of the SDK.
func (r *rehearser) record(host string, calls ...*recording.Call) ([]*recording.Call, error) {
	if err := r.save(calls); err != nil {
		return nil, err
	}
	if _, err := r.run(host, 0, "--update"); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(r.file())
	if err == nil && !bytes.Contains(text, []byte(`"value":"count=42"`)) {
		err = fmt.Errorf("the function did not get its state:\n%s", text)
	}
	for i, lines := 0, rehearsal.NewReader(bytes.NewReader(text)); i < len(calls) && err == nil; i++ {
		calls[i], err = lines.Next()
	}
	return calls, err
}

// finds rehearses calls, of which each must have the difference that its id names, and no other one.
func (r *rehearser) finds(calls ...*recording.Call) error {
	if err := r.save(calls); err != nil {
		return err
	}
	report, err := r.run(r.host, 1)
	if err != nil {
		return err
	}
	var got, want []string
	for _, c := range calls {
		if c.Target.ID != "equal" {
			want = append(want, fmt.Sprintf("%s in 1 call: %[1]s", c.Target.ID))
		}
	}
	for _, d := range report.Differences {
		got = append(got, fmt.Sprintf("%s in %d call: %s", d.Kind, d.Calls, d.Example.ID))
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) || report.Calls != len(calls) || len(report.Ignored) > 0 {
		return fmt.Errorf("of %d calls, with %d places ignored, found\n%s\nand not\n%s", report.Calls, len(report.Ignored), strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return nil
}

func (r *rehearser) plantedChanges() error {
	var calls []*recording.Call
	for _, p := range plants {
		calls = append(calls, r.call(p.id, p.before))
	}
	calls, err := r.record(r.host, calls...)
	if err != nil {
		return err
	}
	for i, p := range plants {
		calls[i].Inputs = r.inputs(p.after)
		if p.id == string(rehearsal.NoLongerFails) {
			calls[i].Outcome, calls[i].Answer = recording.Failed, protocol.Answer{}
		}
	}
	return r.finds(calls...)
}

// retypedState is for the second deployment, which declares another type for the state custom. A function of 2.2 declares nothing: it
// shows a type by writing it.
func (r *rehearser) retypedState() error {
	c := r.call("state-type", "set number 1")
	if r.sdk.Legacy {
		c.Answer.Mutations = []protocol.Mutation{{Name: "number", Type: wrappers + "Int64Value", Value: []byte{8, 1}}}
	} else {
		c.States = append(c.States, protocol.StateValue{Name: "custom", Type: "sdks.types/custom", Value: []byte(`"paper"`), Present: true})
	}
	return r.finds(c)
}

// noisy passes requests on to the function, with a new id and the time in their scripts.
func (r *rehearser) noisy() *httptest.Server {
	return httptest.NewServer(&httputil.ReverseProxy{Transport: &http.Transport{DisableKeepAlives: true}, Rewrite: func(p *httputil.ProxyRequest) {
		body, _ := io.ReadAll(p.In.Body) // a part of it fails the call
		now := time.Now().UTC()
		fill := strings.NewReplacer(someID, rand.Text()[:len(someID)], someMillis, strconv.FormatInt(now.UnixMilli(), 10), someTime, now.Format(time.RFC3339))
		p.Out.URL.Scheme, p.Out.URL.Host = "http", r.host
		p.Out.Body = io.NopCloser(strings.NewReader(fill.Replace(string(body))))
	}})
}

func (r *rehearser) onlyNoise() error {
	proxy := r.noisy()
	defer proxy.Close()
	host := proxy.Listener.Addr().String()
	if _, err := r.record(host, r.call("noise", noise)); err != nil {
		return err
	}
	report, err := r.run(host, 0)
	if err != nil {
		return err
	}
	var ignored []string
	for _, i := range report.Ignored {
		ignored = append(ignored, strings.TrimSuffix(i.Where, ".1")) // the field of a wrapper
	}
	if report.Equal != 1 || !slices.Contains(ignored, "text") || !slices.Contains(ignored, r.sdk.Name+"/other:id") || slices.Contains(ignored, "number") {
		return fmt.Errorf("%d calls are equal, and %q ignored", report.Equal, ignored)
	}
	return nil
}
