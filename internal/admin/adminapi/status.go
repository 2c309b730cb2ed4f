package adminapi

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// Status is the answer of /status.
type Status struct {
	Healthy     bool               `json:"healthy" doc:"Whether there is no trouble"`
	Troubles    []Trouble          `json:"troubles" nullable:"false" doc:"The problems. Those that may cause others come first"`
	Unknown     []string           `json:"unknown,omitempty" doc:"What could not be checked, and why. It does not count as a trouble"`
	Notes       []control.Note     `json:"notes,omitempty" doc:"Where a backlog may have changed results, and what delays timers. A note is no trouble"`
	Application string             `json:"application" doc:"Application id"`
	Version     string             `json:"version" doc:"Version of the worker that answered"`
	Partitions  int32              `json:"partitions"`
	Workers     []control.Member   `json:"workers" nullable:"false" doc:"Empty if the brokers name no worker, or do not answer"`
	Backlog     Backlog            `json:"backlog"`
	Schedules   []control.Schedule `json:"schedules,omitempty" doc:"The schedules of the module, without those whose partition runs on no worker that answers"`
}

// Trouble is something that is wrong.
type Trouble struct {
	Kind     TroubleKind `json:"kind" enum:"no-answer,restoring,endpoint-down,endpoint-refuses,service-down,service-paused,no-endpoint,function-paused,failing,address-paused,given-up,runs-failed,module-refused,held-back,partitions-added,not-ready,open-transaction,recording,canary-down,canary-ended,mostly-invalid,code-differs,skipping,limit,slow-call,deaths,draining,retrying,clients-wait,clients-fail,requests-wait,requests-fail,egress-removed,undelivered,no-standby,modules-differ,old-worker,schedule-ahead,stopped,timers-wait,timers-overtake,large-state,multiplying,table-loads,throttled,topic-changed,not-read"`
	What     string      `json:"what" doc:"One sentence, without a full stop"`
	Why      string      `json:"why,omitempty" doc:"The last error"`
	Since    *time.Time  `json:"since,omitempty" doc:"When it began, if it is known"`
	Function string      `json:"function,omitempty" doc:"Function that has the trouble, namespace/name, or pattern of an endpoint"`
	Address  string      `json:"address,omitempty" doc:"Of timers-wait: the address that holds others, namespace/name/id"`
	Egress   string      `json:"egress,omitempty" doc:"HTTP egress whose service has the trouble"`
	Advice   string      `json:"advice" doc:"What to do about it"`
}

// TroubleKind tells what to look at.
type TroubleKind string

// The kinds of trouble.
const (
	TroubleNoAnswer       TroubleKind = "no-answer"        // a worker does not answer, or partitions have none
	TroubleRestoring      TroubleKind = "restoring"        // partitions are being restored
	TroubleEndpointDown   TroubleKind = "endpoint-down"    // functions cannot be reached
	TroubleRefused        TroubleKind = "endpoint-refuses" // functions refuse every call because there are too many
	TroubleServiceDown    TroubleKind = "service-down"     // a service takes no HTTP requests of functions
	TroubleServicePaused  TroubleKind = "service-paused"   // the module keeps HTTP requests of functions waiting
	TroubleNoEndpoint     TroubleKind = "no-endpoint"      // messages for a function that the module does not have
	TroubleFunctionPaused TroubleKind = "function-paused"  // an operator has paused a function
	TroubleFailing        TroubleKind = "failing"          // addresses of a function fail
	TroubleAddressPaused  TroubleKind = "address-paused"   // an operator has paused addresses
	TroubleGivenUp        TroubleKind = "given-up"         // there are new dead letters
	TroubleRunsFailed     TroubleKind = "runs-failed"      // runs of a workflow have failed unexpectedly
	TroubleModuleRefused  TroubleKind = "module-refused"   // workers go on with a module that is not the one in their files
	TroubleHeldBack       TroubleKind = "held-back"        // a topic of the application refuses what workers write there
	TroubleGrown          TroubleKind = "partitions-added" // the mailbox topic has more partitions than the application
	TroubleRequestsWait   TroubleKind = "requests-wait"    // HTTP requests of functions wait long for their turn or their next attempt
	TroubleRequestsFail   TroubleKind = "requests-fail"    // HTTP requests of functions end without success
	TroubleEgressRemoved  TroubleKind = "egress-removed"   // something waits for an egress that the module lacks
	TroubleUndelivered    TroubleKind = "undelivered"      // a sink or another cluster does not take its records in time
	TroubleNoStandby      TroubleKind = "no-standby"       // there are too few workers for standbyReplicas
	TroubleModulesDiffer  TroubleKind = "modules-differ"   // the workers do not run the same module
	TroubleOldWorker      TroubleKind = "old-worker"       // a worker is of a release before the previous one
	TroubleScheduleAhead  TroubleKind = "schedule-ahead"   // a schedule is silent because a clock was ahead

	TroubleNotReady        TroubleKind = control.HindranceNotReady        // a worker cannot join the group, take over partitions or commit
	TroubleOpenTransaction TroubleKind = control.HindranceOpenTransaction // a producer keeps records of an ingress topic from the workers
	TroubleRecording       TroubleKind = control.HindranceRecording       // calls are not recorded, although the module asks for it
	TroubleTimersWait      TroubleKind = control.HindranceTimersWait      // timers, expiry or sorted records wait for earlier messages
)

const (
	// givenUpFor is for how long the status tells of dead letters, unless somebody replays or drops them.
	givenUpFor = time.Hour

	// statusRows is how many rows of a list the status looks at.
	statusRows = 1000
	// statusPages is how many pages of dead letters it looks at, if none of them is open.
	statusPages = 5

	// skippedReason is the reason of dead letters that an operator wanted, so they are no trouble.
	skippedReason = "skipped"
)

func (s *Server) addStatus() {
	huma.Register(s.api, s.read("getStatus", "/status", "The problems of the application, each with the next step", access.View), s.status)
}

// findings are what the status is made of.
type findings struct {
	application control.Application
	workers     []control.Member
	differing   []Trouble // of the workers' modules
	tooOld      []Trouble // of the workers' versions
	partitions  *body[PartitionList]
	modules     *body[ModuleList]
	endpoints   *body[EndpointList]
	services    *body[HTTPEgressList]
	functions   *body[FunctionList]
	backlog     *body[Backlog]
	paused      *body[AddressList]
	failedRuns  *body[FailedRunList]
	hindrances  []control.Hindrance
	holdups     control.Holdups
	notes       []control.Note
	unasked     []Missing // for hindrances
	letters     LetterList
	unreadable  error // why the dead letters cannot be read
}

// status answers also while the brokers do not tell which workers there are, if a worker knows why or the brokers are slow.
func (s *Server) status(ctx context.Context, _ *struct{}) (*body[Status], error) {
	a, err := s.worker.Application(ctx)
	if err != nil {
		return nil, problem("describe the application", err)
	}
	ctx = s.withGroup(ctx)
	workers, untold := s.workers(ctx)
	found, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if untold != nil && len(found.hindrances) == 0 && !s.brokersAreSlow() { // the client asks again
		return nil, untold
	}
	found.application, found.workers = a, workers
	found.differing = s.differingModules(ctx, found.modules.Body.Workers)
	troubles := found.troubles()
	troubles = append(troubles, failedRunTroubles(&found.failedRuns.Body, len(troubles) == 0)...)
	unknown := found.failedRuns.Body.unknown()
	if len(troubles) == 0 && len(found.letters.Missing) > 0 { // their list takes the most requests, so it is the first to be late
		unknown = append(unknown, "it is unknown whether there are new dead letters: "+found.letters.Missing[0].String())
	}
	return &body[Status]{Status{
		Healthy: len(troubles) == 0, Troubles: troubles, Application: a.ID, Version: s.version, Partitions: a.Partitions,
		Workers: append([]control.Member{}, workers...), Backlog: found.backlog.Body, Schedules: schedulesOf(found.partitions.Body.Partitions),
		Unknown: unknown, Notes: found.notes,
	}}, nil
}

// look asks for everything at once, so that a worker that is down costs its time only once.
func (s *Server) look(ctx context.Context) (found *findings, err error) {
	found, ctx = &findings{}, context.WithValue(ctx, uncheckedKey{}, true)
	asks := []func() error{
		func() (err error) { found.partitions, err = s.partitions(ctx, nil); return },
		func() (err error) { found.modules, err = s.modules(ctx, nil); return },
		func() (err error) { found.endpoints, err = s.endpoints(ctx, nil); return },
		func() (err error) { found.services, err = s.httpEgresses(ctx, nil); return },
		func() (err error) { found.functions, err = s.functions(ctx, nil); return },
		func() error {
			told, unasked, err := s.hindrances(ctx)
			found.hindrances, found.holdups, found.notes, found.unasked = told.Hindrances, told.Holdups, told.Notes, unasked
			found.tooOld = OldWorkerTroubles(s.version, told.Workers...)
			return err
		},
		func() (err error) { found.failedRuns, err = s.failedRuns(ctx, nil); return },
		func() (err error) { found.backlog, err = s.backlog(ctx, &BacklogInput{}); return },
		func() (err error) {
			found.paused, err = s.addresses(ctx, &AddressesInput{Status: string(control.StatusPaused), Limit: statusRows})
			return
		},
		func() (err error) {
			found.letters, found.unreadable = s.newLetters(ctx)
			return nil // the rest has to be told all the same
		},
	}
	faults := make([]error, len(asks))
	sideBySide(len(asks), func(i int) { faults[i] = asks[i]() })
	return found, cmp.Or(faults...)
}

// newLetters reads the dead letters of the last hour, page by page, until one of them is open. If it gives none that is open and a
// cursor, nobody knows whether there is one.
func (s *Server) newLetters(ctx context.Context) (page LetterList, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.allowing(statusPages*answerTime))
	defer cancel()
	in := LettersInput{From: time.Now().Add(-givenUpFor), Order: "newest", Limit: statusRows}
	for range statusPages {
		page, err = s.listLetters(ctx, &in)
		if err != nil || page.Cursor == "" || slices.ContainsFunc(page.DeadLetters, isOpen) {
			break
		}
		in.Cursor = page.Cursor
	}
	return page, err
}
