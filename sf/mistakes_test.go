package sf_test

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/apipb"

	"github.com/statefun-kafka/statefun-kafka/sf"
)

type (
	Payment struct {
		Cents int64 `json:"cents"`
	}
	Payback  Payment
	Copied   Payment
	Hidden   struct{ cents int64 } //nolint:unused // That is the mistake.
	Untagged struct{ Cents int64 }
	Dated    struct {
		time.Time
		Cents int64 `json:"cents"`
	}
	Loose struct {
		Extra any `json:"extra"`
	}
	WithReply struct {
		To sf.Reply[bool] `json:"to"`
	}
)

func (Copied) TypeName() string { return "t/Payment" }

// Takes is a function that takes M.
type Takes[M any] struct{}

func (*Takes[M]) Take(*sf.Context, M) error { return nil }

// Has is a function with a state T, and the next ones with other fields.
type (
	Has[T any] struct {
		Field T `state:"field"`
	}
	HasTimer[T any] struct {
		Field T `timer:"late"`
	}
	HasOut[T any] struct {
		Field T `topic:"out"`
	}
	HasRequest[T any] struct {
		Field T `service:"bank"`
	}
	HasSetting[T any] struct {
		Field T `state:"-"`
	}
	HasDependency[T any] struct {
		Field T `dependency:"db"`
	}
)

type Untold[T any] struct{ Field T }

type Replies struct{}

func (*Replies) Pay(*sf.Context, Payment) (bool, error) { return true, nil }

type Asker[R any] struct{ Pay sf.Ask[Replies, Payment, R] }

func (*Asker[R]) Paid(*sf.Context, R) error { return nil }

type Timed[M any] struct {
	Late sf.Timer[M] `timer:"late"`
}

func (*Timed[M]) Fire(*sf.Context, M) error { return nil }

type (
	lowerState struct {
		sum int64 `state:"sum"` //nolint:unused // That is the mistake.
	}
	forgottenTag struct{ Sum int64 }
	copiedTag    struct {
		A int64 `state:"a"`
		B int64 `state:"a"`
	}
	badOption struct {
		A int64 `state:"a,ttl=30d"`
	}
	misspeltTag struct {
		A int64 `stat:"a"`
	}
	optionAsTag struct {
		A int64 `state:"a" expireAfterWrite:"1h"`
	}
	copiedOut struct {
		A sf.Out[string] `topic:"a"`
		B sf.Out[string] `topic:"a"`
	}
	copiedTimer struct {
		A sf.Timer[Payment] `timer:"a"`
		B sf.Timer[Payback] `timer:"a"`
	}
	badRequests struct {
		A sf.Request[Payment] `service:"bank" method:"post" answer:"false"`
		B sf.Request[Payment] `service:"bank" answer:"no"`
	}
	twoRequests struct {
		Charge sf.Request[Payment] `service:"bank" path:"charges"`
		Refund sf.Request[Payment] `service:"bank" path:"refunds"`
	}
	embeds    struct{ Greeter }
	omitsList struct {
		List []int `json:"list,omitempty"`
	}
	badTypeName  struct{}
	badStatus    struct{}
	Gives[R any] struct{}
	byValue      struct{}
	twoHandlers  struct{}
	wrongContext struct{}
	noError      struct{}
	lowerMethod  struct{}
	countWindow  struct {
		N int64 `state:"n"`
	}
)

func (byValue) Pay(*sf.Context, Payment) error                  { return nil }
func (*twoHandlers) Pay(*sf.Context, Payment) error             { return nil }
func (*twoHandlers) Refund(*sf.Context, Payment) error          { return nil }
func (*wrongContext) Pay(context.Context, Payment) error        { return nil }
func (*noError) Pay(*sf.Context, Payment)                       {}
func (*lowerMethod) pay(*sf.Context, Payment) error             { return nil } //nolint:unused // That is the mistake.
func (*countWindow) Report(*sf.Context, sf.Window[int64]) error { return nil }

func (badTypeName) TypeName() sf.BacklogOrder                { return "t/Name" }
func (*badStatus) HTTPStatus() int                           { return 201 }
func (*Gives[R]) Give(*sf.Context, Payment) (r R, err error) { return r, nil }

func parts(p ...sf.Part) []sf.Part { return p }

func taking[M any](name string) sf.Part { return sf.Func(name, Takes[M]{}, sf.In[M]{Topic: name}) }

func reading(inputs ...sf.Input) []sf.Part { return parts(sf.Func("f", Takes[Payment]{}, inputs...)) }

var (
	payments = sf.In[Payment]{Topic: "payments"}
	bank     = sf.Service{Name: "bank", URL: "http://127.0.0.1:1/"}
	db       = sf.Dependency("db", func(context.Context) (string, error) { return "", nil })
)

func add(*int64, Payment) error { return nil }

type mistake struct {
	parts []sf.Part
	says  string
}

var mistakes = map[string]mistake{
	"a struct that a map would copy":    {parts(sf.Func("f", Has[sf.Map[string, Payment]]{})), "write *sf_test.Payment"},
	"a slice that a Lazy would copy":    {parts(sf.Func("f", Has[sf.Lazy[[]string]]{})), "write *[]string"},
	"two requests with one response":    {parts(sf.Func("f", twoRequests{}), bank), "the responses of both"},
	"one anonymous message of two":      {parts(sf.Func("f", Journal{}, sf.Web[Placed]{Anonymous: true}, sf.Web[Cancelled]{})), "only some"},
	"a state in lower case":             {parts(sf.Func("f", lowerState{})), "export it"},
	"a state without a tag":             {parts(sf.Func("f", forgottenTag{})), "would be lost"},
	"a copied state tag":                {parts(sf.Func("f", copiedTag{})), "declared twice"},
	"a misspelt option":                 {parts(sf.Func("f", badOption{})), "expireAfterWrite"},
	"a lower-case field in a state":     {parts(sf.Func("f", Has[Hidden]{})), "not exported"},
	"a lower-case field in a map":       {parts(sf.Func("f", Has[sf.Map[string, *Hidden]]{})), "not exported"},
	"a lower-case field in an output":   {parts(sf.Func("f", HasOut[sf.Out[Hidden]]{})), "not exported"},
	"a lower-case field in a message":   {parts(taking[Hidden]("f")), "not exported"},
	"a field without a JSON name":       {parts(taking[Untagged]("f")), "if it were renamed"},
	"an embedded time":                  {parts(sf.Func("f", Has[Dated]{})), "only the embedded"},
	"any in a state":                    {parts(sf.Func("f", Has[Loose]{})), "does not come back"},
	"a shared default":                  {parts(sf.Func("f", Has[map[string]int]{map[string]int{}})), "would share"},
	"a float as the key of a map":       {parts(sf.Func("f", Has[sf.Map[float64, int]]{})), "float64"},
	"a value receiver":                  {parts(sf.Func("f", byValue{}, payments)), "only a copy"},
	"two handlers for one type":         {parts(sf.Func("f", twoHandlers{}, payments)), "both take"},
	"a copied type name":                {parts(taking[Payment]("f"), taking[Copied]("g")), "both have the type name"},
	"context.Context in a handler":      {parts(sf.Func("f", wrongContext{}, payments)), "is no handler"},
	"a handler without an error":        {parts(sf.Func("f", noError{}, payments)), "is no handler"},
	"a handler in lower case":           {parts(sf.Func("f", lowerMethod{}, payments)), "no exported method"},
	"a handler without a sender":        {parts(sf.Func("f", Takes[Payment]{})), "nothing sends"},
	"a map as a message":                {parts(taking[map[string]int]("f")), "cannot be a message"},
	"a caller in a message":             {parts(taking[WithReply]("f")), "way back"},
	"a pointer as the function":         {parts(sf.Func("f", &Replies{})), "without &"},
	"one struct for two functions":      {parts(taking[Payment]("f"), taking[Payment]("g")), "two receivers"},
	"one name for two functions":        {parts(taking[Payment]("f"), taking[Payback]("f")), "another function has this name"},
	"a receiver that was not added":     {parts(sf.Func("f", Untold[sf.To[Replies, Payment]]{})), "add it with sf.Func"},
	"a message that is not handled":     {parts(sf.Func("f", Untold[sf.To[Takes[Payment], Payback]]{}), taking[Payment]("g")), "no exported method"},
	"a reply that is not expected":      {parts(sf.Func("f", Untold[sf.To[Replies, Payment]]{}), sf.Func("g", Replies{})), "use sf.Ask"},
	"a reply that is not handled":       {parts(sf.Func("f", Untold[sf.Ask[Replies, Payment, bool]]{}), sf.Func("g", Replies{})), "the reply to"},
	"a reply of another type":           {parts(sf.Func("f", Asker[string]{}), sf.Func("g", Replies{})), "does not reply"},
	"a timer that is not handled":       {parts(sf.Func("f", HasTimer[sf.Timer[Payment]]{})), "no exported method"},
	"an output without a topic":         {parts(sf.Func("f", Untold[sf.Out[string]]{})), "needs a tag"},
	"a service that was not added":      {parts(sf.Func("f", HasRequest[sf.Request[Payment]]{})), "add it with sf.Service"},
	"a response that is not handled":    {parts(sf.Func("f", HasRequest[sf.Request[Payment]]{}), bank), "no exported method"},
	"a timeout for an unknown one":      {parts(sf.Func("f", Timed[Payment]{}, sf.TimesOut[Replies]{})), "times out"},
	"one topic with two types":          {parts(taking[Payback]("payments"), sf.Func("g", Replies{}, payments)), "another type"},
	"a state in a function of windows":  {parts(sf.Func("f", countWindow{}, sf.Windows[Payment, int64]{Size: time.Hour, Add: add})), "has no states"},
	"a function of another namespace":   {parts(taking[Payment]("bank/card")), "namespace"},
	"a misspelt tag":                    {parts(sf.Func("f", misspeltTag{})), "the tag stat of"},
	"an option as a tag":                {parts(sf.Func("f", optionAsTag{})), "has no effect"},
	"a state tag on an output":          {parts(sf.Func("f", Has[sf.Out[string]]{})), "takes only topic"},
	"a copied output":                   {parts(sf.Func("f", copiedOut{})), "do the same"},
	"a copied timer":                    {parts(sf.Func("f", copiedTimer{})), "cancel each other"},
	"a copied input":                    {parts(sf.Func("f", Takes[Payment]{}, payments, payments)), "twice"},
	"an embedded struct":                {parts(sf.Func("f", embeds{})), "is embedded"},
	"a pointer to an output":            {parts(sf.Func("f", HasOut[*sf.Out[string]]{})), "without *"},
	"outputs in a setting":              {parts(sf.Func("f", HasSetting[Greeter]{})), "holds an output"},
	"a mutex that is copied":            {parts(sf.Func("f", HasSetting[sync.Mutex]{})), "make it a pointer"},
	"omitempty in a state":              {parts(sf.Func("f", Has[omitsList]{})), "omitzero"},
	"a Protobuf message without a star": {parts(sf.Func("f", Has[apipb.Method]{})), "write *"},
	"a list of Protobuf messages":       {parts(sf.Func("f", Has[[]*apipb.Method]{})), "a repeated field"},
	"a TypeName of another type":        {parts(taking[badTypeName]("f")), "return a string"},
	"a status that is not used":         {parts(sf.Func("f", Gives[badStatus]{}, sf.Web[Payment]{})), "would not be called"},
	"a pointer in only one place":       {parts(sf.Func("f", Takes[*Payment]{}, payments)), "the same type in both"},
	"a method in lower case":            {parts(sf.Func("f", badRequests{}), bank), "the method \"post\""},
	"another word for false":            {parts(sf.Func("f", badRequests{}), bank), "answer:\"no\""},
	"a service that is not used":        {parts(taking[Payment]("f"), bank), "no function calls"},
	"a timeout without a unit":          {parts(sf.Service{Name: "bank", URL: bank.URL, Timeout: 30}), "whole milliseconds"},
	"a dependency that is missing":      {parts(sf.Func("f", HasDependency[int]{})), "sf.Dependency"},
	"a dependency of another type":      {parts(sf.Func("f", HasDependency[int]{}), db), "is a string"},
	"a dependency that is not used":     {parts(taking[Payment]("f"), db), "no function has"},
	"options twice":                     {parts(sf.Options{}, sf.Options{}), "twice"},
	"no function":                       {nil, "no function"},
	"no handler":                        {parts(sf.Func("f", Has[int]{})), "no handler"},
	"an input without a topic":          {reading(sf.In[Payment]{}), "the Topic"},
	"two ids":                           {reading(sf.In[Payment]{Topic: "p", IDField: "a", IDHeader: "b"}), "keep one"},
	"type values without their field":   {reading(sf.In[Payment]{Topic: "p", TypeValues: []string{"a"}}), "needs TypeField"},
	"a misspelt format":                 {reading(sf.In[Payment]{Topic: "p", ValueFormat: "avro"}), "unknown ValueFormat"},
	"tombstones with an id in a field":  {parts(sf.Func("f", Takes[*Payment]{}, sf.In[*Payment]{Topic: "p", IDField: "id"})), "SkipTombstones"},
	"a wrong cron expression":           {parts(sf.Func("f", Takes[sf.Tick]{}, sf.Cron{Times: "daily"})), "sf.Cron"},
	"windows without messages":          {parts(sf.Func("f", Takes[sf.Window[int64]]{}, sf.Windows[Payment, int64]{Size: time.Hour, Add: add})), "to its windows"},
	"a window without a unit":           {parts(sf.Func("f", Takes[sf.Window[int64]]{}, sf.Windows[Payment, int64]{Size: 10, Add: add})), "Size is 10ns"},
	"a prefetch for no map":             {reading(payments, sf.Prefetch[Payment, string]("left", nil)), "is no sf.Map"},
	"a remote function without a name":  {parts(sf.Func("f", Untold[sf.To[sf.Remote, Payment]]{})), "needs a tag"},
}

func TestMistakesAreRefusedAtTheStartWithTheirLines(t *testing.T) {
	place := regexp.MustCompile(`(?m)^\S+_test.go:\d+: `)
	for name, m := range mistakes {
		t.Run(name, func(t *testing.T) {
			err := sf.New("t", m.parts...).Check()
			says(t, err, m.says)
			if err != nil && !place.MatchString(err.Error()) {
				t.Errorf("the error has no line: %v", err)
			}
		})
	}
}

func TestAllMistakesAreReportedAtOnce(t *testing.T) {
	err := sf.New("t", sf.Func("f", copiedTag{}), sf.Func("g", byValue{}, payments), taking[Untagged]("h"), bank).Check()
	says(t, err, "declared twice", "only a copy", "if it were renamed", "no function calls")
	equal(t, strings.Count(err.Error(), "mistakes_test.go:"), 4)
}
