package worker

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
)

// errStatus makes a remote function answer with a status.
type errStatus int

func (e errStatus) Error() string { return http.StatusText(int(e)) }

// remote is a lab whose function is behind HTTP. The requests that reach it are counted.
type remote struct {
	*lab
	requests atomic.Int64
	status   atomic.Int64 // that every call is answered with; 0: as the function says
}

func newRemote(t *testing.T, spec string, f script, lines ...string) *remote {
	return newRemoteWith(t, nil, spec, f, lines...)
}

// newRemoteWith has more ingress topics.
func newRemoteWith(t *testing.T, topics []string, spec string, f script, lines ...string) *remote {
	r := &remote{}
	server := memnet.NewServer(http.HandlerFunc(func(out http.ResponseWriter, in *http.Request) {
		r.requests.Add(1)
		body, err := io.ReadAll(in.Body)
		if err != nil {
			return
		}
		if status := r.status.Load(); status != 0 {
			out.WriteHeader(int(status))
			return
		}
		answer, err := r.invoke(in.Context(), functionAt("").Type, body)
		var status errStatus
		if errors.As(err, &status) {
			out.WriteHeader(int(status))
			return
		}
		if err != nil {
			panic(http.ErrAbortHandler)
		}
		out.Header().Set("Content-Type", "application/octet-stream")
		_, _ = out.Write(answer)
	}))
	t.Cleanup(server.Close) // after the worker's end
	lines = append([]string{"http://localhost:1/", server.URL + "\n  " + spec}, lines...)
	r.lab = newLab(t, setting{partitions: 1, topics: topics, module: replaced(lines...)}, f)
	r.change = func(c *Config) { c.Functions = nil }
	return r
}

func (r *remote) circuit(state string) bool {
	return r.metric("statefun_invoker_circuit_state", "state", state) == 1
}
