package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/workflow"
)

// runActions are the changes of a run, by the value of the form's field "action".
var runActions = map[string]struct {
	title string
	plan  func(*runChange) error
	done  string // The commit proves only that the run will get the message.
}{
	"retry-run": {"Retry the run", (*runChange).planRetry,
		"the Retry is committed. If the run does not begin again and no message waits, the function has refused it and logged why"},
	"restart-run": {"Restart the run", (*runChange).planRestart,
		"the Restart is committed. If no new run begins and no message waits, the function has refused it and logged why"},
	"cancel-run": {"Cancel the run", (*runChange).planCancel, "the Cancel is committed. This page shows when and how the run ends"},
	"signal-run": {"Send a signal", (*runChange).planSignal,
		"the signal is committed. If the workflow cannot read it, this page shows why, and offers to skip it"},
}

// runChange is the page that plans a message to a run, and shows what the message will do.
type runChange struct {
	Function, ID, Action string
	Form                 url.Values
	Choices              []string // steps to retry from, or types of signals
	Undoing              bool
	Preview              string
	Refusal              string
	Digest               string // of the plan; empty if there is nothing to confirm
	IsOutdated           bool   // the user has confirmed another plan

	r       *request
	journal *workflow.Journal // of the run that the plan is for
	send    call
	signals int // that the run has got, so that a form which is sent again repeats no signal

	afterDryRun func(*control.Committed) error // completes a preview that needs the result of the dry run
}

// changeRun sends a message only if the user has confirmed the very plan that holds now. So other
// options, or another run at the address, lead to a new preview.
func changeRun(r *request, form url.Values) error {
	c := &runChange{Function: form.Get("function"), ID: form.Get("id"), Action: form.Get("action"), Form: form, r: r}
	action, known := runActions[c.Action]
	if !known {
		return &failure{Status: http.StatusBadRequest, Title: "No such change", Detail: "The console cannot " + c.Action}
	}
	if err := checkFunction(c.Function); err != nil {
		return err
	}
	err := action.plan(c)
	if err == nil && c.journal != nil {
		err = c.dryRun()
	}
	if err != nil {
		c.Refusal = plain(err) + "."
	}
	if c.Digest == "" || c.Digest != form.Get("sure") {
		c.IsOutdated = c.Digest != "" && form.Has("sure")
		return r.show("runchange", action.title, c)
	}
	if err := r.do(c.send, &control.Committed{}); err != nil {
		r.problem = whyNotChanged(err)
		r.render("runchange", statusOf(err), action.title, c)
		return nil
	}
	return r.leadTo(addressPath(c.Function, c.ID), doneCookie, action.done)
}

// dryRun lets the API check the message, and sets the digest.
func (c *runChange) dryRun() error {
	c.send.query.Set("dryRun", "true")
	defer c.send.query.Del("dryRun")
	var done control.Committed
	if err := c.r.do(c.send, &done); err != nil {
		return err
	}
	if c.afterDryRun != nil {
		if err := c.afterDryRun(&done); err != nil {
			return err
		}
	}
	plan := fmt.Appendf(nil, "%q %d %d %q %q", c.journal.FirstRun(), c.journal.Epoch, c.signals, c.send.body, c.Preview)
	c.Digest = fmt.Sprintf("%x", sha256.Sum256(plan))
	return nil
}

func refused(why string) error { return &failure{Status: http.StatusConflict, Detail: why} }

func (c *runChange) address() string { return c.Function + "/" + shownID(c.ID) }

func (c *runChange) reader() adminapi.RunReader { return runReader(c.r, c.Function, c.ID, nil) }

func (c *runChange) setMessage(to *workflow.Journal, typename string, message any) error {
	text, err := json.Marshal(message)
	c.journal, c.send = to, ofAddress(http.MethodPost, "send")(c.Form)
	c.send.body = map[string]string{"type": typename, "text": string(text)}
	return err
}

// checkNoneWaits refuses a second message of a type. Call it BEFORE reading the run, into which the first one moves.
func (c *runChange) checkNoneWaits(typename string) error {
	var waiting adminapi.InputList
	path, query := at(c.Function, c.ID, "inputs")
	query.Set("limit", strconv.Itoa(largestPage))
	if err := c.r.get(path, query, &waiting); err != nil {
		return err
	}
	overtakes := typename == workflow.CancelType && c.Form.Has("force") // a Cancel without force
	if slices.ContainsFunc(waiting.Inputs, func(m control.Input) bool { return m.Value.Type == typename && (!overtakes || isForced(m.Value.Bytes)) }) {
		return refused("A message of the type " + typename + " waits for this run already.")
	}
	return nil
}

func isForced(message []byte) bool {
	var cancel workflow.Cancel
	return json.Unmarshal(message, &cancel) == nil && cancel.Force
}

var retryRefusals = map[workflow.RetryObstacle]string{
	workflow.UnderWay:     "A run of this id is under way.",
	workflow.NeverEnded:   "This id has no run that has ended, or its steps are no longer kept.",
	workflow.StepsNotKept: "The steps of this run are not kept. It may have been retried since.",
	workflow.EndedAsDone:  "This run is done.",
}

// readHistory makes the checks of the SDK, whose refusal would only be in the function's log. A later run
// of a queue may have overtaken the one that it returns.
func (c *runChange) readHistory() (history *workflow.Journal, isOvertaken bool, err error) {
	if err := cmp.Or(c.checkNoneWaits(workflow.RetryType), c.checkNoneWaits(workflow.RestartType)); err != nil {
		return nil, false, err
	}
	reader, name := c.reader(), c.Form.Get("run")
	reader.HeadsOnly = true
	heads, err := reader.Read()
	if err != nil {
		return nil, false, err
	}
	switch obstacle := heads.ObstacleToRetry(name); {
	case retryRefusals[obstacle] != "":
		return nil, false, refused(retryRefusals[obstacle])
	case obstacle == workflow.GotCancel && !c.Form.Has("force"):
		return nil, false, refused("A Cancel has come for this run. To run it again all the same, choose Force.")
	}
	reader.HeadsOnly, reader.Past = false, true
	past, err := reader.Read()
	if err != nil {
		return nil, false, err
	}
	history = past.HistoryOf(name)
	if history == nil || history.End != heads.HistoryOf(name).End {
		return nil, false, refused("The run has just changed.")
	}
	return history, heads.Earlier() != nil || history != past.History, nil
}

func (c *runChange) planRetry() error {
	history, isOvertaken, err := c.readHistory()
	if err != nil {
		return err
	}
	for i := max(len(history.Steps)-stepRows, 0); i < len(history.Steps); i++ {
		c.Choices = append(c.Choices, history.Steps[i].Name)
	}
	retry := workflow.Retry{Run: history.Run, Epoch: history.Epoch, Step: c.Form.Get("from"), NewKey: c.Form.Has("new-key"), Force: c.Form.Has("force")}
	retry.AcceptKeyChange = c.Form.Has("accept-key-change")
	plan := history.PlanRetry(retry.Step)
	switch {
	case plan == nil:
		return refused("The run has no step of this name.")
	case retry.NewKey && !plan.HasKey():
		return refused("The retry begins at no step that has an idempotency key. Name such a step.")
	case plan.ForgetsCompensations():
		return refused("The run may have undone steps, by " + stepNames(plan.Undone) +
			", and would go on as if it had not. To do all its work again with new keys, go back and press Restart.")
	}
	c.afterDryRun = func(done *control.Committed) error {
		preview := workflow.PreviewOrUnknown(done.Retry)
		if preview.NeedsAcceptance {
			return refused("The retry may give another idempotency key to " + stepNames(preview.KeysMayChange) +
				", which was attempted. If that work may be done twice, choose Accept.")
		}
		c.Preview = "retry " + c.address() + " " + plan.Describe(preview, retry.NewKey, isOvertaken, stepNames)
		return nil
	}
	return c.setMessage(history, workflow.RetryType, retry)
}

func (c *runChange) planRestart() error {
	history, _, err := c.readHistory()
	if err != nil {
		return err
	}
	plan, restart := history.PlanRestart(), workflow.Restart{Run: history.Run, Epoch: history.Epoch, Force: c.Form.Has("force")}
	if len(plan.NotUndone) > 0 && !restart.Force {
		return refused(stepNames(plan.NotUndone) + " has not succeeded, so what it undoes may be done twice. Retry that step first, or choose Force.")
	}
	c.Preview = "restart " + c.address() + " " + plan.Describe(stepNames)
	return c.setMessage(history, workflow.RestartType, restart)
}

func stepNames(names []string) string {
	text := strings.Join(names[:min(len(names), stepRows)], ", ")
	if len(names) > stepRows {
		text += ", and " + number(len(names)-stepRows) + " more"
	}
	return text
}

// readUnderWay reads the run on whose page the user has pressed the button. A message for a run that
// has ended could be kept, and reach one that the user has not seen.
func (c *runChange) readUnderWay(headsOnly bool) (*workflow.Run, error) {
	reader := c.reader()
	reader.HeadsOnly = headsOnly
	run, err := reader.Read()
	if err == nil && (run.Journal == nil || run.Journal.FirstRun() != c.Form.Get("run")) {
		err = refused("This run is no longer under way.")
	}
	return run, err
}

func (c *runChange) planCancel() error {
	force := c.Form.Has("force")
	if !force {
		if err := c.checkCodeFits(); err != nil {
			return err
		}
	}
	if err := c.checkNoneWaits(workflow.CancelType); err != nil {
		return err
	}
	run, err := c.readUnderWay(force) // Force has to end a run with damaged pages too.
	if err != nil {
		return err
	}
	c.Undoing = run.Undoing()
	if c.Undoing && !force && !c.Form.Has("again") {
		return refused("The run has got a Cancel already, and is undoing its steps.")
	}
	cancel, what := run.PlanCancel(c.address(), force)
	c.Preview = what
	return c.setMessage(run.Journal, workflow.CancelType, cancel)
}

// checkCodeFits refuses a Cancel that would fail too, and stand in the way of one with force.
func (c *runChange) checkCodeFits() error {
	var address control.Address
	path, query := at(c.Function, c.ID)
	if err := c.r.get(path, query, &address); err != nil {
		return err
	}
	if f := address.Failure; f != nil && f.Status == workflow.MisfitStatus && !workflow.WaitsForNewerCode(f.Error) {
		return refused("No version of the code fits this run, so it cannot undo its steps. Deploy the code that began it, or choose Force.")
	}
	return nil
}

func (c *runChange) planSignal() error {
	typename := strings.TrimSpace(c.Form.Get("type"))
	if err := c.checkNoneWaits(typename); err != nil {
		return err
	}
	run, err := c.readUnderWay(false)
	if err != nil {
		return err
	}
	var waits []string
	if run.Status != nil {
		waits = run.Status.Waits
	}
	c.Choices = signalTypes(protocol.SplitTypeName(c.Function).Namespace, waits)
	switch start := run.Journal.Start; {
	case typename == "": // The form is still to be filled in.
		if len(c.Choices) == 1 {
			c.Form.Set("type", c.Choices[0])
		}
		if !values.IsWrapped(c.Form.Get("type")) {
			c.Form.Set("value", "{}")
		}
		return nil
	case typename == workflow.CancelType, typename == workflow.RetryType, typename == workflow.RestartType:
		return refused("This message is no signal. It has its own button on the page of the run.")
	case start != nil && start.Type == typename:
		return refused("A message of this type starts a run, so it is no signal.")
	}
	c.Preview = "send the signal " + typename + " to the run of " + c.address() +
		"\n  if the workflow cannot read this type or value, the address fails until the signal is skipped"
	if !slices.Contains(c.Choices, typename) {
		c.Preview += "\n  the run is not known to wait for this type now; it keeps a declared signal until its code receives it"
	}
	if !values.IsWrapped(typename) && !json.Valid([]byte(c.Form.Get("value"))) {
		c.Preview += "\n  the value is not JSON, so a class cannot read it"
	}
	c.signals, _ = run.Unread()
	for i := range run.Journal.Steps {
		if result := run.Journal.Steps[i].Result; result != nil && result.Type == typename {
			c.signals++
		}
	}
	c.journal, c.send = run.Journal, withValue(http.MethodPost, "send")(c.Form)
	return nil
}

// simpleTypes are the types of Python's own classes.
var simpleTypes = map[string]string{"str": values.String, "int": values.Long, "float": values.Double, "bool": values.Bool}

// signalTypes proposes types for steps like "receive Approve|Reject #2". Steps have only the names of
// classes, so these are the types that such classes have by default.
func signalTypes(namespace string, waits []string) (types []string) {
	for _, step := range waits {
		words := strings.Fields(step)
		if len(words) < 2 || words[0] != "receive" {
			continue
		}
		for class := range strings.SplitSeq(words[1], "|") {
			types = append(types, cmp.Or(simpleTypes[class], namespace+"/"+class))
		}
	}
	slices.Sort(types)
	return slices.Compact(types)
}
