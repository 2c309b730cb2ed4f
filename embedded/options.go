package embedded

import (
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// Options say where an application runs. All of them are optional, except that it needs Brokers, DevBroker or a module that
// names brokers.
type Options struct {
	// Brokers are the bootstrap addresses of the Kafka cluster, whatever address a module gives for it.
	Brokers []string
	// DevBroker starts a development broker in this process, which stands for every address of the application: at the first
	// of Brokers when there is one, else at a free port of loopback. It is in memory: what it held is gone when Run ends.
	DevBroker bool
	// CreateTopics creates missing ingress topics, and egress topics that functions write to as far as the broker creates
	// topics that are asked for (auto.create.topics.enable), for development. With
	// DevBroker it is always so.
	CreateTopics bool
	// Properties are settings of Kafka clients by their Java names, such as security.protocol.
	Properties map[string]string

	// Modules are module.yaml files, or folders with some, that are part of the application beside what the program declares.
	// Their documents with override in the place of spec change what the program declares, also keys that no option sets, such as
	// reaches, tombstones and valueFormat. They are read once, when Run starts.
	Modules []string
	// Getenv looks up the names of ${NAME} in modules; nil means os.LookupEnv.
	Getenv func(name string) (string, bool)

	// StateDir is the folder of the worker's state, a cache of the changelog topic. Empty: statefun-data/ID, and with
	// DevBroker a folder that is removed at the end, or by the next such run if the process is killed. Each process needs one of its own.
	StateDir string
	// WorkerID is a name that is the same after a restart and no other worker's; empty: one kept in the state folder.
	WorkerID string
	// AcceptOffsetReset goes on although the offsets of the application's consumer group were changed, records were deleted
	// unread, or the changelog lost state; without it Run ends with an error that says so.
	AcceptOffsetReset bool
	// Drain is how long calls and HTTP requests under way may take when Run is to end, or when their partition moves to another worker. Only
	// then does the context of a call end. 0: as the module says, else 8 s; negative: nothing is waited for.
	Drain time.Duration
	// AdminAddr is the host:port of health, readiness, metrics and the admin API, with port 0 for a free one; the address is
	// logged as admin=HOST:PORT. Empty: none.
	AdminAddr string
	// AdminTokens is the file with the tokens for the admin API. Without it and AdminClientCA, the API demands a token that
	// the worker makes for the commands of its user, unless DevBroker is set.
	AdminTokens string
	// WebOpen lets all on this machine, including proxies, use an HTTP ingress that has no tokens. With DevBroker it is always so.
	WebOpen bool
	// AdminTLSCert and AdminTLSKey are the PEM files of the admin address's certificate and key. Empty: no TLS.
	AdminTLSCert, AdminTLSKey string
	// AdminClientCA is a PEM file with the authorities of client certificates, which may stand in for tokens.
	AdminClientCA string
	// AdminAdvertise is the host:port by which other workers reach the admin address; empty: as it is listened on.
	AdminAdvertise string
	// AdminMask are the names of states whose values the admin API never shows. A * stands for any text.
	AdminMask []string
	// AdminDescriptors are files with descriptor sets, from protoc --include_imports --descriptor_set_out. The admin API shows and takes
	// the protobuf messages in them as JSON.
	AdminDescriptors []string

	// Logger takes the log; nil means text on standard error.
	Logger *slog.Logger
	// Registerer takes the metrics, with the label application, until Run ends; nil means a registry of the application's own,
	// which AdminAddr shows.
	Registerer prometheus.Registerer

	// Partitions of the application's state, fixed when its topics are created; 0: as many as the largest ingress topic has, or 4 if
	// the program fills all ingresses itself.
	Partitions int
	// StandbyReplicas is how many workers beside its owner keep a copy of a partition's state.
	StandbyReplicas int
	// CommitInterval is the least time between two commits; 0: commit as soon as it pays.
	CommitInterval time.Duration
	// TimersWait is the longest that timers and expiry wait for earlier messages; 0: there is no bound. If it is negative, they go by the clock.
	TimersWait time.Duration
	// TimersWaitFor is function, the default, or application if records reach a function with timers through other functions.
	TimersWaitFor string
	// BacklogOrder is "time" to process a backlog in the order of its timestamps, or "arrival". A program with timers, a TTL or
	// windows should state it. If it is empty, the order is that of arrival, and status has a note when that may have changed a result.
	BacklogOrder string
	// GroupProtocol is classic, the default, or consumer for KIP-848.
	GroupProtocol string
	// Limits bound memory and disk; of those that are 0 the default holds.
	Limits *module.Limits
	// Recording says which calls are kept in a topic, to be rehearsed and looked at; nil: none. Of its fields that are 0 the default holds.
	Recording *module.Recording
}

// application makes the application document of the options; nil when none of them is set, so that a module file can have the
// document.
func (o *Options) application(at module.Position) *module.Application {
	if o.Partitions == 0 && o.StandbyReplicas == 0 && o.CommitInterval == 0 && o.GroupProtocol == "" && o.Limits == nil && o.Recording == nil &&
		o.TimersWait == 0 && o.TimersWaitFor == "" && o.BacklogOrder == "" {
		return nil
	}
	a := &module.Application{
		Partitions: o.Partitions, StandbyReplicas: o.StandbyReplicas, CommitInterval: o.CommitInterval, BacklogOrder: o.BacklogOrder,
		GroupProtocol: o.GroupProtocol, Recording: o.Recording, TimersWait: o.TimersWait, TimersWaitFor: o.TimersWaitFor, Position: at,
	}
	if o.Limits != nil {
		a.Limits = *o.Limits
	}
	return a
}

// drain returns the worker's drain time, or nil if the module decides.
func (o *Options) drain() *time.Duration {
	if o.Drain == 0 {
		return nil
	}
	return new(max(o.Drain, 0))
}

// userToken returns the token that is demanded where the settings name none, or nil if none is.
func (o *Options) userToken(open bool) *access.UserToken {
	if open || o.DevBroker {
		return nil
	}
	return access.FindUserToken(os.LookupEnv)
}

func (o *Options) logger() *slog.Logger {
	if o.Logger == nil {
		return slog.New(slog.NewTextHandler(os.Stderr, nil))
	}
	return o.Logger
}

func (o *Options) getenv() func(string) (string, bool) {
	if o.Getenv == nil {
		return os.LookupEnv
	}
	return o.Getenv
}

// stateDir settles the folder of the state; remove takes it away when it is for this run only.
func (o *Options) stateDir(id string) (dir string, remove func(), err error) {
	switch {
	case o.StateDir != "":
		return o.StateDir, func() {}, nil
	case !o.DevBroker:
		return filepath.Join("statefun-data", id), func() {}, nil
	}
	return scratch(id)
}
