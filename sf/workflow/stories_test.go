package workflow_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	wire "github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
	"github.com/statefun-kafka/statefun-kafka/sf"
	"github.com/statefun-kafka/statefun-kafka/sf/workflow"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// Python has recorded these stories. Its journals/README.md describes them, and shared.py has their code.
const sharedStories = "../../python/tests/journals/stories/shared"

type storyStart struct {
	Text string `json:"text"`
}

type (
	storyNote  storyStart
	storyReply storyStart
)

func (storyStart) TypeName() string { return "story/Start" }
func (storyNote) TypeName() string  { return "story/Note" }
func (storyReply) TypeName() string { return "story/Reply" }

type StoryShop struct{}

func (*StoryShop) Ask(*sf.Context, storyStart) (storyReply, error) { return storyReply{}, nil }
func (*StoryShop) Mail(*sf.Context, storyNote) error               { return nil }

type StoryFlow struct {
	Story  string                        `state:"-"`
	Work   workflow.Step[string, string] `step:"work"`
	Export workflow.Step[string, string] `step:"export,cancellable"`
	Note   workflow.Signal[storyNote]
	Mail   workflow.To[StoryShop, storyNote]
	Ask    workflow.Call[StoryShop, storyStart, storyReply]
	Child  workflow.Child[StoryFlow, storyStart, storyReply]
	Opened workflow.Out[storyNote] `topic:"opened"`
}

func (f *StoryFlow) Run(ctx *workflow.Context, start storyStart) (reply storyReply, err error) {
	switch f.Story {
	case "attempts":
		f.Work.Run(ctx, "flaky")
		left, right := f.Work.Start(ctx, "left"), f.Work.Start(ctx, "right")
		left.Get(ctx)
		right.Get(ctx)
		reply.Text, err = f.Work.Run(ctx, "refused")
	case "signals":
		for _, isLimited := range []bool{false, true, true, false} {
			limited, stop := ctx, func() {}
			if isLimited {
				limited, stop = ctx.WithTimeout(time.Hour)
			}
			note, _ := f.Note.Receive(limited)
			stop()
			reply.Text += note.Text
		}
	case "messages":
		ctx.Show(map[string]string{"at": "seat"})
		f.Mail.Send(ctx, "mail", storyNote{"begun"})
		f.Opened.PublishWithKey(ctx, "k", storyNote{"opened"})
		f.Ask.Run(ctx, "seat", storyStart{"seat"})
		ctx.Sleep(time.Hour)
		return f.Ask.Run(ctx, "room", storyStart{"room"})
	case "saga", "cancels":
		ctx.Undo(f.Work, func(ctx *workflow.Context) error { _, err := f.Work.Run(ctx, "refund"); return err })
		f.Work.Run(ctx, "charge")
		reply.Text, err = f.Work.Run(ctx, "ship")
		if ctx.Err() != nil { // Python's Cancelled takes the place of the step's error.
			err = ctx.Err()
		}
	case "stop":
		f.Export.Run(ctx, "export")
		err = ctx.Err()
	case "child":
		return f.Child.Run(ctx, "child", storyStart{"child"})
	case "restart":
		if start.Text == "" {
			f.Work.Run(ctx, "first")
			return reply, ctx.Restart(storyStart{"again"})
		}
		f.Work.Run(ctx, start.Text)
		reply.Text = start.Text
	case "pages":
		for _, what := range []string{"large", "small", "last"} {
			reply.Text, err = f.Work.Run(ctx, what)
		}
	}
	return reply, err
}

func storyHandler(t *testing.T, story string) *statefun.Handler {
	unused := func(context.Context, string) (string, error) { panic("the story has the result of each attempt") }
	version := map[bool]int{false: 1, true: 2}[story == "restart"]
	flow := StoryFlow{Story: story, Work: workflow.Do(unused), Export: workflow.Do(unused)}
	h, _, err := sf.New("story", workflow.Func("flow", flow, workflow.Web(), workflow.Version(version)), sf.Func("shop", StoryShop{})).Handler(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	h.Logger = slog.New(slog.DiscardHandler)
	return h
}

// A storyLine is a message, a change of a state, or an effect. The first word says which.
type storyLine struct {
	words []string
	value string
}

type storyCall struct {
	comment          string
	messages, answer []storyLine
}

var (
	storyWord    = regexp.MustCompile(`'[^']*'|\S+`)
	storyPadding = regexp.MustCompile(`<\d+ x>`)
)

func readStory(t *testing.T, path string) (calls []storyCall) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	previous := map[string][]string{}
	for _, block := range strings.FieldsFunc(strings.ReplaceAll(string(text), "\n    ", "\t"), func(c rune) bool { return c == '\n' }) {
		rows := strings.Split(block, "\t")
		head, value, _ := strings.Cut(rows[0], " | ")
		var steps []string
		for _, row := range rows[1:] {
			if count, err := strconv.Atoi(strings.TrimSuffix(row, " unchanged")); err == nil {
				steps = append(steps, previous[head][len(steps):][:count]...)
			} else {
				steps = append(steps, row)
			}
		}
		previous[head] = steps
		value, _ = url.PathUnescape(value + strings.Join(steps, ""))
		line := storyLine{value: storyPadding.ReplaceAllStringFunc(value, func(padding string) string {
			count, _ := strconv.Atoi(strings.Trim(padding, "< x>"))
			return strings.Repeat("x", count)
		})}
		for _, word := range storyWord.FindAllString(head, -1) {
			line.words = append(line.words, strings.Trim(word, "'"))
		}
		switch last := len(calls) - 1; line.words[0] {
		case "call":
			calls = append(calls, storyCall{comment: value})
		case "message":
			calls[last].messages = append(calls[last].messages, line)
		default:
			calls[last].answer = append(calls[last].answer, line)
		}
	}
	return calls
}

func storyAddress(text string) *protocol.Address {
	at := strings.LastIndex(text, "/")
	if at < 0 {
		return nil
	}
	return &protocol.Address{Type: protocol.SplitTypeName(text[:at]), ID: text[at+1:]}
}

// storyStates has a line for each state that is declared. That of an absent state has no words.
type storyStates map[string]storyLine

func (s storyStates) apply(answer []storyLine) {
	for _, line := range answer {
		switch line.words[0] {
		case "state":
			s[line.words[1]] = line
		case "declare", "delete":
			s[line.words[1]] = storyLine{}
		}
	}
}

func (s storyStates) ask(h *statefun.Handler, messages []storyLine) ([]storyLine, error) {
	return s.askAt(h, "story/flow/a", messages)
}

// askAt makes a call as a worker does.
func (s storyStates) askAt(h *statefun.Handler, address string, messages []storyLine) (lines []storyLine, err error) {
	var invocations [][]byte
	for _, m := range messages {
		var headers []protocol.KafkaHeader
		for _, word := range m.words[3:] {
			key, value, _ := strings.Cut(word, "=")
			headers = append(headers, protocol.KafkaHeader{Key: key, Value: []byte(value)})
		}
		argument := protocol.AppendTypedValue(nil, m.words[2], []byte(m.value))
		invocations = append(invocations, protocol.AppendInvocation(nil, storyAddress(m.words[1]), argument, headers...))
	}
	for s = maps.Clone(s); ; {
		var states []protocol.StateValue
		for name, line := range s {
			states = append(states, protocol.StateValue{Name: name, Value: []byte(line.value), Present: line.words != nil})
			if line.words != nil {
				states[len(states)-1].Type = line.words[2]
			}
		}
		body, err := h.Invoke(context.Background(), protocol.AppendToFunction(nil, *storyAddress(address), states, invocations))
		if err != nil {
			return nil, err
		}
		answer, err := protocol.ParseAnswer(body)
		if !answer.Incomplete {
			return append(lines, linesOf(&answer)...), err
		}
		for _, spec := range answer.Missing {
			s[spec.Name] = storyLine{}
			lines = append(lines, storyLine{words: []string{"declare", spec.Name, spec.Type}})
		}
	}
}

func linesOf(answer *protocol.Answer) (lines []storyLine) {
	effect := func(kind, target string, argument []byte, more ...string) {
		typename, _, value, _ := protocol.ParseTypedValue(argument)
		words := append([]string{kind, target, typename}, more...)
		headers, _ := protocol.Metadata(argument)
		if strings.HasSuffix(typename, "KafkaProducerRecord") {
			record, _ := protocol.ParseKafkaProducerRecord(value)
			words, value = []string{"publish", record.Topic, record.Key, target}, record.Value
		}
		for _, h := range headers {
			words = append(words, h.Key+"="+string(h.Value))
		}
		lines = append(lines, storyLine{words, string(value)})
	}
	for _, m := range answer.Mutations {
		if m.Delete {
			lines = append(lines, storyLine{words: []string{"delete", m.Name}})
		} else {
			lines = append(lines, storyLine{[]string{"state", m.Name, m.Type}, string(m.Value)})
		}
	}
	for _, m := range answer.Messages {
		effect("send", m.Target.String(), m.Argument)
	}
	for _, d := range answer.Delayed {
		if d.Argument == nil {
			lines = append(lines, storyLine{words: []string{"cancel", d.Token}})
		} else {
			effect("timer", d.Target.String(), d.Argument, fmt.Sprint(d.Delay.Milliseconds()), d.Token)
		}
	}
	for _, e := range answer.Egresses {
		effect("egress", e.Egress.String(), e.Argument)
	}
	return lines
}

// ownFields are those in which the engines may differ: digests and what follows from their lengths, the form of
// values, and marks for the branches of Python.
var ownFields = regexp.MustCompile(`^(input|given|arguments|asked|source|spent|size|seen|ignored|retry|suspends)$`)

// ownWays are the other differences. Each has what both engines say in its place.
var ownWays = map[*regexp.Regexp]string{
	// The key of a compensation has a digest of the step that it undoes.
	regexp.MustCompile(`"except [0-9a-f]+ `): `"except `,
	regexp.MustCompile(`wf-\w+(","attempt":1,"tag":"[\w.]+","arguments":(?:{"what":)?"refund"}?},"key":")wf-\w+`): "$1",
	// A failed compensation names what it was to undo.
	regexp.MustCompile(`; this was to undo: it was cancelled| \(it was also cancelled\)`): "",
	// The history of a child says that it was one, because a child in Go waits for its attempts.
	regexp.MustCompile(`"waiting":" ",|,"waiting":" "`): "",
	// A step that has failed after a Cancel says so, and the end names the step whose error the code has returned.
	regexp.MustCompile(`,"raised":{"classes":\["go:Cancelled"\]}`):                               "",
	regexp.MustCompile(`("state":"cancelled",[^{}]*"step":")(?:cancel|run work #2|run export)"`): `$1"`,
}

// comparableLines returns the lines without what may differ, in one order. The engines move a head
// to its pages in different calls, so a journal with pages is left to steps.
func comparableLines(lines []storyLine, isPaged bool) (texts []string) {
	for _, line := range lines {
		words := slices.Clone(line.words)
		switch words[0] {
		case "declare":
			continue
		case "state", "delete":
			if isPaged && strings.HasPrefix(words[1], wire.JournalState) {
				continue
			}
		case "send", "egress":
			slices.Sort(words[3:])
		}
		// Python names the version 1 too, which no server can be older than.
		words = slices.DeleteFunc(words, func(word string) bool { return word == wire.VersionHeader+"=1" })
		for way, shared := range ownWays {
			line.value = way.ReplaceAllString(line.value, shared)
		}
		text := strings.Replace(strings.Join(words, " "), "/probe", "", 1) + " |" // Only Python has this in the id of a probe.
		for d := json.NewDecoder(strings.NewReader(line.value)); d.More(); {
			var value any
			if err := d.Decode(&value); err != nil {
				text += line.value
				break
			}
			sorted, _ := json.Marshal(withoutOwnFields(value))
			text += " " + string(sorted)
		}
		texts = append(texts, text)
	}
	slices.Sort(texts)
	return texts
}

// steps returns the journal of the run under way as the worker's commands read it.
func (s storyStates) steps(t *testing.T) string {
	var run wire.Run
	if s["journal"].words == nil {
		return ""
	}
	err := errors.Join(run.Add(wire.JournalType, []byte(s["journal"].value)), run.ReadPages(func(name string) ([]byte, error) { return []byte(s[name].value), nil }))
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal([]any{run.Journal.Start, run.Journal.Steps})
	return string(text)
}

func withoutOwnFields(value any) any {
	switch value := value.(type) {
	case map[string]any:
		maps.DeleteFunc(value, func(name string, field any) bool {
			return withoutOwnFields(field) == nil || ownFields.MatchString(name)
		})
	case []any:
		for _, item := range value {
			withoutOwnFields(item)
		}
	}
	return value
}

func forEachStory(t *testing.T, test func(t *testing.T, name string, h *statefun.Handler, calls []storyCall)) {
	paths, _ := filepath.Glob(sharedStories + "/*.txt")
	if len(paths) < 9 {
		t.Fatalf("found only %d stories", len(paths))
	}
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		t.Run(name, func(t *testing.T) { test(t, name, storyHandler(t, name), readStory(t, path)) })
	}
}

func TestGoAnswersTheStoriesOfPython(t *testing.T) {
	forEachStory(t, func(t *testing.T, name string, h *statefun.Handler, calls []storyCall) {
		states, python, isPaged := storyStates{}, storyStates{}, name == "pages"
		for _, call := range calls {
			answer, err := states.ask(h, call.messages)
			if err != nil {
				t.Fatalf("%s %v", call.comment, err)
			}
			states.apply(answer)
			python.apply(call.answer)
			got, want := comparableLines(answer, isPaged), comparableLines(call.answer, isPaged)
			if isPaged {
				got, want = append(got, states.steps(t)), append(want, python.steps(t))
			}
			for _, line := range got {
				if !slices.Contains(want, line) {
					t.Errorf("%s Only Go has\n%.1100s", call.comment, line)
				}
			}
			for _, line := range want {
				if !slices.Contains(got, line) {
					t.Errorf("%s Only Python has\n%.1100s", call.comment, line)
				}
			}
		}
	})
}

func TestARunOfPythonWaitsInGo(t *testing.T) {
	forEachStory(t, func(t *testing.T, _ string, h *statefun.Handler, calls []storyCall) {
		states := storyStates{}
		for _, call := range calls {
			answer, err := states.ask(h, call.messages)
			waits := errors.As(err, new(wire.Misfit)) && strings.Contains(err.Error(), "in the language in which it began")
			switch {
			case states["journal"].words != nil && !waits:
				t.Errorf("%s Go says: %v", call.comment, err)
			case len(call.messages) == 1 && call.messages[0].words[2] == wire.RetryType && len(comparableLines(answer, false)) > 0:
				t.Errorf("%s Go retries the run: %v", call.comment, answer)
			}
			states.apply(call.answer)
		}
	})
}

// TestTheJournalsThatPythonGetsAreThoseOfGo keeps a file true with which test_workflow_shared_stories.py shows that a run
// of Go waits in Python. The file also pins the digests of Go, which stored runs rely on.
func TestTheJournalsThatPythonGetsAreThoseOfGo(t *testing.T) {
	recorded, _ := os.ReadFile(sharedStories + "/begun-in-go.jsonl")
	forEachStory(t, func(t *testing.T, name string, h *statefun.Handler, calls []storyCall) {
		states := storyStates{}
		for next := 0; states["journal"].words == nil; next++ {
			answer, err := states.ask(h, calls[next].messages)
			if err != nil {
				t.Fatal(err)
			}
			states.apply(answer)
		}
		if line := fmt.Sprintf(`{"story":%q,"journal":%s}`, name, states["journal"].value); !strings.Contains(string(recorded), line+"\n") {
			t.Errorf("the file lacks the line\n%s", line)
		}
	})
}
