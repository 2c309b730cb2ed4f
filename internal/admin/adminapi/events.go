package adminapi

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

const (
	// eventsPath is where the events are, below Prefix.
	eventsPath = "/events"

	// maxStreams is how many streams of events other workers may have at once. Each has one for each stream that somebody has there.
	maxStreams = 16 * maxRequests

	// quietTime is after how long without an event a stream has a comment, so that proxies keep it open.
	quietTime = 10 * time.Second

	// readerTime is how long a reader may take nothing before it is left alone: nothing is kept for it.
	readerTime = 10 * time.Second

	// longestStream is when a stream ends, and its reader has to come again: its token may not be valid any more.
	longestStream = time.Hour
)

// EventsInput are the parameters of /events.
type EventsInput struct {
	Since  time.Time `query:"since" doc:"Start with the events since this time, as far as the workers still have them. Without it, a live stream starts with the next event"`
	Follow bool      `query:"follow" doc:"false: send only past events, then end" default:"true"`
	Last   string    `header:"Last-Event-ID" doc:"Resume after the event with this id; overrides since"`
}

func (s *Server) addEvents() {
	op := s.read("watchEvents", eventsPath, "What happens, as server-sent events", access.View)
	op.Description += " The data of each message is an event as JSON. The id says where a stream resumes after an interruption, and is not the event's own." +
		" address-failing comes once, after the first failed attempt, but not for an endpoint between endpoint-down and endpoint-up." +
		" endpoint-returning means that the endpoint gets more and more calls again." +
		" Of more than ten similar events in ten seconds, the rest becomes one event, with their number in more." +
		" Each worker keeps its last 2,000 events in memory. events-missed means that a stream was too slow for some." +
		" A stream ends after an hour, with its worker, and within seconds after its reader has lost its rights."
	event := s.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[control.Event](), true, "")
	op.Responses = map[string]*huma.Response{"200": {Content: map[string]*huma.MediaType{"text/event-stream": {Schema: &huma.Schema{
		Type: huma.TypeArray, Description: "The messages of the stream",
		Items: &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{"id": {Type: huma.TypeString}, "data": event}},
	}}}}}
	huma.Register(s.api, op, s.watchEvents)
}

// watchEvents asks this worker for its events once before the stream begins: behind the first byte of a stream nobody can be told an error.
func (s *Server) watchEvents(ctx context.Context, in *EventsInput) (*huma.StreamResponse, error) {
	if in.Since.IsZero() && in.Follow {
		in.Since = time.Now()
	}
	told := bookmark{since: in.Since, last: map[string]string{}}
	if in.Last != "" {
		var err error
		told, err = parseBookmark(in.Last)
		if err != nil {
			return nil, err
		}
	}
	if _, err := s.worker.Events(ctx, control.EventQuery{After: told.ids(), Since: told.since}); err != nil {
		return nil, problem("watch the events", err)
	}
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		r, w := humago.Unwrap(ctx)
		w.Header().Set("Content-Type", "text/event-stream")
		w.Header().Set("X-Accel-Buffering", "no") // else nginx keeps events back
		if r.Method == http.MethodHead {
			return
		}
		watching, cancel := context.WithTimeout(ctx.Context(), longestStream)
		defer cancel()
		out := &eventWriter{w: w, control: http.NewResponseController(w)}
		_ = (&watch{server: s, out: out, told: told, follow: in.Follow}).run(watching) // who still reads comes again
	}}, nil
}

// EndStreams ends all streams of events, which would go on for ever. No new ones begin.
func (s *Server) EndStreams() { s.endStreams() }

// eventWriter writes a stream.
type eventWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

// write sends an event with the bookmark behind it. Without an event it sends the bookmark alone, without both a comment.
func (o *eventWriter) write(e *control.Event, at string) error {
	_ = o.control.SetWriteDeadline(time.Now().Add(readerTime)) // a connection without deadlines is one of a test
	defer func() { _ = o.control.SetWriteDeadline(time.Time{}) }()
	text := ":\n\n"
	if at != "" {
		text = "id: " + at + "\n\n"
	}
	if e != nil {
		data, err := json.Marshal(e)
		if err != nil {
			return err
		}
		text = fmt.Sprintf("id: %s\ndata: %s\n\n", at, data)
	}
	if _, err := o.w.Write([]byte(text)); err != nil {
		return err
	}
	return o.control.Flush()
}

// bookmark says which events a stream has told: it is the id of its messages. A browser sends it when it comes again.
type bookmark struct {
	since time.Time         // the stream began with the events since then
	last  map[string]string // ids of the last events of the workers that are known, by name
	older []string          // ids that it came with, of whatever workers
}

var eventID = regexp.MustCompile(`^[0-9a-z]+-[0-9]+$`)

// tell notes the last event that was told of a worker.
func (p *bookmark) tell(worker, id string) {
	if !eventID.MatchString(id) {
		return // no worker has noted it
	}
	log, _, _ := strings.Cut(id, "-")
	p.last[worker] = id
	p.older = slices.DeleteFunc(p.older, func(old string) bool { return strings.HasPrefix(old, log+"-") })
}

func (p *bookmark) ids() []string {
	ids := slices.AppendSeq(slices.Clone(p.older), maps.Values(p.last))
	slices.Sort(ids)
	return ids
}

// String is the bookmark as parseBookmark reads it.
func (p *bookmark) String() string {
	return strings.Join(append([]string{"t" + strconv.FormatInt(p.since.UnixMicro(), 10)}, p.ids()...), "_")
}

func parseBookmark(text string) (p bookmark, err error) {
	parts := strings.Split(text, "_")
	digits, marked := strings.CutPrefix(parts[0], "t")
	since, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || !marked || slices.ContainsFunc(parts[1:], func(id string) bool { return !eventID.MatchString(id) }) {
		return p, huma.Error422UnprocessableEntity(fmt.Sprintf("Last-Event-ID %q is none that a stream had: leave it out to begin anew", text))
	}
	return bookmark{since: time.UnixMicro(since).UTC(), last: map[string]string{}, older: parts[1:]}, nil
}
