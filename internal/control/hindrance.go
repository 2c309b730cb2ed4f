package control

import "time"

// The kinds of hindrance.
const (
	HindranceNotReady        = "not-ready"        // the worker cannot join, take over or commit
	HindranceThrottled       = "throttled"        // Kafka holds the worker's requests back because of a quota
	HindranceStopped         = "stopped"          // a partition, an ingress or a standby waits for a person
	HindranceOpenTransaction = "open-transaction" // a producer keeps records of a topic from everybody
	HindranceRecording       = "recording"        // calls are not recorded, although the module asks for it
	HindranceMostlyInvalid   = "mostly-invalid"   // a function calls most messages invalid, so they wait
	HindranceCodeDiffers     = "code-differs"     // a generated module and the code of its functions differ
	HindranceSkipping        = "skipping"         // the latest records of a topic, or messages of a function, were all dropped
	HindranceLimit           = "limit"            // calls or reading wait at a limit, and not only because there is much to do
	HindranceSlowCall        = "slow-call"        // a function has not answered for half of its time-out, or answers no call
	HindranceDeaths          = "deaths"           // the owners of a partition die again and again
	HindranceDraining        = "draining"         // a stop or a hand-over of partitions waits for calls or requests
	HindranceRetrying        = "retrying"         // the worker fails at something again and again
	HindranceClientsWait     = "clients-wait"     // web clients wait long for their answers
	HindranceClientsFail     = "clients-fail"     // the worker refuses or fails requests of web clients
	HindranceTimersWait      = "timers-wait"      // timers, expiry or sorted records wait for earlier messages
	HindranceTimersOvertake  = "timers-overtake"  // delayed messages no longer wait for some records
	HindranceLargeState      = "large-state"      // a state is near the size at which its address fails
	HindranceMultiplying     = "multiplying"      // an address answers its own messages with more of them
	HindranceTableLoads      = "table-loads"      // other topics wait for a topic with first: true
	HindranceTopicChanged    = "topic-changed"    // Kafka may delete state or messages, or has deleted state
	HindranceNotRead         = "not-read"         // a partition has records and is not paused, but its reading stands still
)

// Hindrance is a problem that one worker finds by itself.
type Hindrance struct {
	Kind   string     `json:"kind" enum:"not-ready,open-transaction,recording,canary-down,canary-ended,mostly-invalid,code-differs,skipping,limit,slow-call,deaths,draining,retrying,clients-wait,clients-fail,stopped,timers-wait,timers-overtake,large-state,multiplying,table-loads,throttled,topic-changed,not-read"`
	What   string     `json:"what" doc:"One sentence, without a full stop"`
	Why    string     `json:"why,omitempty" doc:"What is known of the cause"`
	Since  *time.Time `json:"since,omitempty" doc:"When it began, if it is known"`
	Until  *time.Time `json:"until,omitempty" doc:"When Kafka ends it at the latest, if it is known"`
	Advice string     `json:"advice" doc:"What to do about it"`
	Awaits []string   `json:"awaits,omitempty" doc:"Of timers-wait: the functions whose addresses may be the cause"`
}
