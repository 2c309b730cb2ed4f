package control

import "time"

// Application describes an application as a whole.
type Application struct {
	ID         string `json:"id" doc:"Application id, which is also its consumer group"`
	Partitions int32  `json:"partitions" doc:"Number of partitions that the addresses are spread over"`
	Version    string `json:"version" doc:"Version of the worker that answered"`
	Module     string `json:"module" doc:"The module as YAML, secrets masked"`
	// StandbyReplicas is that of the module.
	StandbyReplicas int `json:"standbyReplicas,omitempty" doc:"How many other workers are to keep a copy of each partition"`
	// DevelopmentBroker lets commands find the records of a running "statefun-kafka dev".
	DevelopmentBroker string `json:"developmentBroker,omitempty" doc:"Address of the embedded broker, if the worker runs for development"`
	// DevelopmentRegistry has the schemas of those records.
	DevelopmentRegistry string `json:"developmentRegistry,omitempty" doc:"URL of the embedded schema registry, if the worker has one"`
}

// Member is one process of the application.
type Member struct {
	Name       string  `json:"name" doc:"Name of the worker"`
	Host       string  `json:"host,omitempty" doc:"Where the brokers see it"`
	Admin      string  `json:"admin,omitempty" doc:"Its admin address; absent if it has none or runs a version that does not report it"`
	Self       bool    `json:"self" doc:"Whether it is the worker that answered"`
	Partitions []int32 `json:"partitions" doc:"Partitions that it owns"`
	Version    string  `json:"version,omitempty" doc:"Its version; absent if it does not answer"`
	Standby    []int32 `json:"standby,omitempty" doc:"Partitions of others that it keeps a copy of, to take them over at once"`
}

// Partition is one partition of the application, as its owner sees it.
type Partition struct {
	Partition        int32    `json:"partition"`
	Worker           string   `json:"worker" doc:"Name of the owner"`
	Stage            string   `json:"stage" enum:"restoring,running,revoking,stopped"`
	WaitingInputs    int      `json:"waitingInputs" doc:"Inputs that were read and are not done"`
	FailingAddresses int      `json:"failingAddresses" doc:"Addresses whose last call failed"`
	ChangelogOffset  int64    `json:"changelogOffset" doc:"Offset of the last committed row of the changelog"`
	Sources          []Source `json:"sources" doc:"Topic partitions that it reads"`
	Restore          *Restore `json:"restore,omitempty" doc:"How far it is, while it is being restored from the changelog"`
	// TopicPartitions is set where somebody has given the application's topics partitions that it has no use for.
	TopicPartitions int32 `json:"topicPartitions,omitempty" doc:"How many partitions the mailbox topic has, if the worker found more than the application has"`
	// HeldBack is what the worker keeps for a topic of the application that refuses it.
	HeldBack []HeldBack `json:"heldBack,omitempty" doc:"Records that wait because a topic of the application rejects them; everything else continues"`
	// Schedules are those whose ids belong to the partition.
	Schedules []Schedule `json:"schedules,omitempty" doc:"Schedules whose ticks it sends"`
}

// HeldBack are records that wait until their topic takes them.
type HeldBack struct {
	What    string     `json:"what" doc:"What they are, in the plural"`
	Topic   string     `json:"topic" doc:"Topic that refuses them"`
	Records int        `json:"records"`
	Since   *time.Time `json:"since,omitempty" doc:"Since when the oldest waits, if it is known"`
	Why     string     `json:"why,omitempty" doc:"The last error"`
	Advice  string     `json:"advice,omitempty" doc:"What to do about it"`
}

// Restore is how far the restore of some partitions is.
type Restore struct {
	Rows        int     `json:"rows" doc:"Rows that were read so far, of all partitions that are restored together"`
	SecondsLeft float64 `json:"secondsLeft" doc:"Until they are restored, at the present speed; 0: not known yet"`
}

// Source is a topic partition that a partition reads.
type Source struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Position  int64  `json:"position" doc:"Everything below this offset is done or copied into the changelog"`
	Unread    int64  `json:"unread" doc:"Records that the worker has not read yet"`
}

// Endpoint is one endpoint of the module, or a function of it that has calls of its own.
type Endpoint struct {
	Functions      string `json:"functions" doc:"Pattern of the functions that it serves"`
	Function       string `json:"function,omitempty" doc:"The function that these calls are for: each function of a pattern has calls of its own, those beyond 64 share the first one's. Absent until one is known"`
	URL            string `json:"url" doc:"Where it is called, without a password"`
	Circuit        string `json:"circuit" enum:"closed,open,ramping" doc:"open: it is down, and one call at a time tries it; ramping: it is coming back"`
	CallsInFlight  int    `json:"callsInFlight"`
	CallLimit      int    `json:"callLimit" doc:"Most calls that it gets at once now"`
	ReadyAddresses int    `json:"readyAddresses" doc:"Addresses that wait for their turn to be called"`
	// Failure tells an endpoint that fails for everybody from one that does not answer: it has a status then.
	Failure *Failure `json:"failure,omitempty" doc:"The last failed attempt, while the circuit is open or all calls are refused"`
	// RefusedAddresses and RefusesAll tell of an endpoint that is up and takes no more calls.
	RefusedAddresses int  `json:"refusedAddresses,omitempty" doc:"Addresses whose last call it refused because there are too many (status 429)"`
	RefusesAll       bool `json:"refusesAll,omitempty" doc:"It has refused every call for some seconds"`
}

// Function is one function type.
type Function struct {
	Function         string     `json:"function" doc:"namespace/name"`
	Endpoint         string     `json:"endpoint,omitempty" doc:"Pattern of the endpoint that serves it; absent if none does"`
	Types            []string   `json:"types,omitempty" doc:"Types of the messages that the module's ingresses give it. It may take others too"`
	WaitingInputs    int        `json:"waitingInputs" doc:"Inputs that are not done, those in calls included"`
	HeldMessages     int        `json:"heldMessages,omitempty" doc:"Further messages, which wait on disk behind a timer, an expiry or the watermark"`
	WaitingAddresses int        `json:"waitingAddresses" doc:"Addresses that have such inputs"`
	FailingAddresses int        `json:"failingAddresses" doc:"Addresses whose last attempt failed"`
	CallsInFlight    int        `json:"callsInFlight"`
	Paused           bool       `json:"paused"`
	OldestInput      *time.Time `json:"oldestInput,omitempty" doc:"When the oldest input that waits arrived"`
	OldestFailure    *time.Time `json:"oldestFailure,omitempty" doc:"When the address that has failed the longest began to fail"`
	LastFailure      *Failure   `json:"lastFailure,omitempty"`
	WaitsAt          []Origin   `json:"waitsAt,omitempty" doc:"Of a function that takes batches: the records at which failing partitions wait, up to ten for each worker"`
}
