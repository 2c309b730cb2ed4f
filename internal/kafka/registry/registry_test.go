package registry

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
	"github.com/statefun-kafka/statefun-kafka/test/harness/memnet"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func declared(url string, properties ...string) *module.Module {
	r := module.Registry{ID: "main", URLs: strings.Split(url, ",")}
	for _, p := range properties {
		key, value, _ := strings.Cut(p, "=")
		r.Properties = append(r.Properties, module.Property{Key: key, Value: value})
	}
	return &module.Module{Registries: []module.Registry{r}}
}

func open(t *testing.T, m *module.Module, o Options) *Client {
	t.Helper()
	o.Dial = memnet.Dial
	c, err := Open(&m.Registries[0], o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// served is a registry on the network in memory.
type served struct {
	*srfake.Registry
	url string
}

// fake is a registry with the schema "string" as number 1, which counts its requests.
func fake(t *testing.T, options ...srfake.Option) (served, *atomic.Int32) {
	r, requests := served{Registry: srfake.NewRegistry(options...)}, &atomic.Int32{}
	r.url = serve(t, r.Handler().ServeHTTP)
	r.SeedSchema("notes", 1, 1, sr.Schema{Schema: `"string"`})
	r.Intercept(func(http.ResponseWriter, *http.Request) bool { requests.Add(1); return false })
	return r, requests
}

func serve(t *testing.T, handle http.HandlerFunc) string {
	s := memnet.NewServer(handle)
	t.Cleanup(s.Close)
	return s.URL
}

// issue is an issuer of tokens. The client reaches it over a socket, so its test runs on the machine's clock.
func issue(t *testing.T, handle http.HandlerFunc) string {
	s := httptest.NewServer(handle)
	t.Cleanup(s.Close)
	return s.URL
}

// once gives the outcome of one attempt.
func once(t *testing.T, c *Client, number uint32) error {
	_, err := c.Waiting(t.Context(), wait.Patience).Schema(schemas.ID{Number: number})
	return err
}

// settled asks as a reader does, until a schema is not pending any more.
func settled(t *testing.T, c *Client, number uint32, existed time.Time) error {
	t.Helper()
	for began := time.Now(); time.Since(began) < wait.Patience; {
		_, err := c.Lookup(schemas.ID{Number: number}, existed)
		var p *Pending
		if !errors.As(err, &p) {
			return err
		}
		p.awaitChange(t.Context())
	}
	t.Fatalf("schema %d stays pending", number)
	return nil
}

func TestASchemaIsRequestedOnceWithItsReferences(t *testing.T) {
	virtual.Test(t, testASchemaIsRequestedOnceWithItsReferences)
}

func testASchemaIsRequestedOnceWithItsReferences(t *testing.T) {
	r, requests := fake(t)
	r.SeedSchema("a/money", 1, 2, sr.Schema{Schema: `{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}`})
	r.SeedSchema("price", 1, 3, sr.Schema{Schema: `{"type":"record","name":"Price","fields":[{"name":"net","type":"Money"}]}`,
		References: []sr.SchemaReference{{Name: "Money", Subject: "a/money", Version: 1}}})
	r.SeedSchema("order", 1, 4, sr.Schema{Schema: `{"type":"record","name":"Order","fields":[{"name":"price","type":"Price"}]}`,
		References: []sr.SchemaReference{{Name: "Price", Subject: "price", Version: 1}}})
	c := open(t, declared(r.url), Options{})
	var all sync.WaitGroup
	for range 20 {
		all.Go(func() {
			s, err := c.Waiting(t.Context(), wait.Patience).Schema(schemas.ID{Number: 4})
			if err != nil {
				t.Error(err)
				return
			}
			if text, _, err := s.Decode(nil, []byte{0x0e}, 100); string(text) != `{"price":{"net":{"cents":7}}}` {
				t.Errorf("%s, %v", text, err)
			}
		})
	}
	all.Wait()
	if n := requests.Load(); n != 3 {
		t.Errorf("%d requests for three schemas", n)
	}
}

func TestASchemaIsFoundByItsGUID(t *testing.T) { virtual.Test(t, testASchemaIsFoundByItsGUID) }

func testASchemaIsFoundByItsGUID(t *testing.T) {
	r, _ := fake(t)
	seeded, _ := r.GetSchema("notes", 1)
	guid, err := hex.DecodeString(strings.ReplaceAll(seeded.GUID, "-", ""))
	if err != nil || len(guid) != 16 {
		t.Fatalf("GUID %q: %v", seeded.GUID, err)
	}
	if _, err := open(t, declared(r.url), Options{}).Waiting(t.Context(), wait.Patience).Schema(schemas.ID{GUID: [16]byte(guid)}); err != nil {
		t.Error(err)
	}
}

// Any bytes that begin with a 1 look like a GUID. Such a record must not stop its partition for ever.
func TestARegistryWithoutGUIDsHasNoSchemaForOne(t *testing.T) {
	virtual.Test(t, testARegistryWithoutGUIDsHasNoSchemaForOne)
}

func testARegistryWithoutGUIDsHasNoSchemaForOne(t *testing.T) {
	url := serve(t, func(w http.ResponseWriter, request *http.Request) {
		if request.URL.Path != "/schemas/types" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, `["AVRO"]`)
	})
	for url, want := range map[string]error{url: schemas.ErrUnknown, url + "/wrong": schemas.ErrPending} {
		if _, err := open(t, declared(url), Options{}).Waiting(t.Context(), wait.Patience).Schema(schemas.ID{GUID: [16]byte{7}}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", url, err, want)
		}
	}
}

func TestOnlyTheRegistrysOwnCodeProvesThatASchemaDoesNotExist(t *testing.T) {
	virtual.Test(t, testOnlyTheRegistrysOwnCodeProvesThatASchemaDoesNotExist)
}

func testOnlyTheRegistrysOwnCodeProvesThatASchemaDoesNotExist(t *testing.T) {
	for _, test := range []struct {
		status     int
		body, want string
		is         error
	}{
		{404, `{"error_code":40403,"message":"Schema not found"}`, "same registry", schemas.ErrUnknown},
		{404, `<html>Not found</html>`, "check its url", schemas.ErrPending},
		{404, `{"error_code":404}`, "check its url", schemas.ErrPending},
		{401, `{"error_code":401}`, "basic.auth.user.info", schemas.ErrPending},
		{403, `{"error_code":40301}`, "allow its user", schemas.ErrPending},
		{429, ``, "status 429", schemas.ErrPending},
		{500, `{"error_code":50001,"message":"store\nfailed"}`, `"store\nfailed"`, schemas.ErrPending},
		{200, `<html>Log in</html>`, "not that of a schema registry", schemas.ErrPending},
		{200, `{}`, "not that of a schema registry", schemas.ErrPending},
		{200, `{"schema":"{"}`, "cannot be used", nil},
		{200, `{"schema":"` + strings.Repeat(" ", answerBytes) + `"}`, "may have 1 MiB", nil},
	} {
		url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.status)
			fmt.Fprint(w, test.body)
		})
		err := once(t, open(t, declared(strings.Replace(url, "//", "//ann:secret@", 1)), Options{}), 1)
		if err == nil || !strings.Contains(err.Error(), test.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%d %.40s: %v, want %s", test.status, test.body, err, test.want)
		}
		for _, kind := range []error{schemas.ErrUnknown, schemas.ErrPending} {
			if errors.Is(err, kind) != (kind == test.is) {
				t.Errorf("%d %.40s: %v, want %v", test.status, test.body, err, test.is)
			}
		}
	}
}

func TestReplicasGetTimeToLearnOfASchema(t *testing.T) {
	virtual.Test(t, testReplicasGetTimeToLearnOfASchema)
}

func testReplicasGetTimeToLearnOfASchema(t *testing.T) {
	r, _ := fake(t)
	c, read := open(t, declared(r.url), Options{ReplicaLag: time.Hour}), time.Now()
	once(t, c, 2)
	if _, err := c.Lookup(schemas.ID{Number: 2}, read); !errors.Is(err, schemas.ErrPending) {
		t.Errorf("a record that was just read: %v", err)
	}
	r.SeedSchema("late", 1, 2, sr.Schema{Schema: `"long"`})
	if err := settled(t, c, 2, read); err != nil {
		t.Error(err)
	}
	if err := settled(t, c, 3, read.Add(-time.Hour)); !errors.Is(err, schemas.ErrUnknown) {
		t.Errorf("a record that has waited: %v", err)
	}
}

func TestARegistryThatIsBackGetsTimeToLoadItsSchemas(t *testing.T) {
	virtual.Test(t, testARegistryThatIsBackGetsTimeToLoadItsSchemas)
}

func testARegistryThatIsBackGetsTimeToLoadItsSchemas(t *testing.T) {
	r, _ := fake(t)
	var down atomic.Bool
	r.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
		}
		return down.Load()
	})
	c, read := open(t, declared(r.url), Options{ReplicaLag: time.Hour}), time.Now().Add(-2*time.Hour)
	down.Store(true)
	once(t, c, 2)
	down.Store(false)
	for answered := false; !answered; {
		_, err := c.Lookup(schemas.ID{Number: 2}, read)
		var p *Pending
		if !errors.As(err, &p) {
			t.Fatalf("the first answer after the outage: %v", err)
		}
		answered = p.missing
		p.awaitChange(t.Context())
	}
}

func TestURLsAreTriedInTurn(t *testing.T) { virtual.Test(t, testURLsAreTriedInTurn) }

func testURLsAreTriedInTurn(t *testing.T) {
	r, _ := fake(t)
	var failed atomic.Int32
	broken := serve(t, func(w http.ResponseWriter, _ *http.Request) { failed.Add(1); w.WriteHeader(http.StatusBadGateway) })
	c := open(t, declared(broken+","+r.url), Options{})
	if err := once(t, c, 1); err != nil {
		t.Error(err)
	}
	if err := once(t, c, 2); !errors.Is(err, schemas.ErrUnknown) || failed.Load() != 1 {
		t.Errorf("%v, after %d requests to the URL that is broken", err, failed.Load())
	}
}

func TestThoseWhoNeedAHangingRegistryWaitOnce(t *testing.T) {
	synctest.Test(t, testThoseWhoNeedAHangingRegistryWaitOnce)
}

func testThoseWhoNeedAHangingRegistryWaitOnce(t *testing.T) {
	c := open(t, declared(serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })), Options{})
	source, began := c.Waiting(t.Context(), 100*time.Millisecond), time.Now()
	for range 1000 {
		if _, err := source.Schema(schemas.ID{Number: 1}); !errors.Is(err, schemas.ErrPending) || time.Since(began) != 100*time.Millisecond {
			t.Fatalf("after %s: %v", time.Since(began), err)
		}
	}
}

func TestARotatedPasswordIsReadAgain(t *testing.T) {
	virtual.Test(t, testARotatedPasswordIsReadAgain)
}

func testARotatedPasswordIsReadAgain(t *testing.T) {
	r, _ := fake(t, srfake.WithAuth("Basic YW5uOm5ldw==")) // ann:new
	c := open(t, declared(r.url, "basic.auth.user.info=ann:old"), Options{
		Reread: func() (*module.Module, error) {
			return declared(r.url, "schema.registry.basic.auth.user.info=ann:new"), nil
		},
	})
	if err := once(t, c, 1); !errors.Is(err, schemas.ErrPending) {
		t.Errorf("with the old password: %v", err)
	}
	if err := settled(t, c, 1, time.Now()); err != nil {
		t.Error(err)
	}
}

func TestRotatedCredentialsAreReadAgainWhoeverRejectsThem(t *testing.T) {
	t.Parallel()
	r, _ := fake(t, srfake.WithAuth("Bearer new"))
	down := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	issuer := issue(t, func(w http.ResponseWriter, request *http.Request) {
		if _, secret, _ := request.BasicAuth(); secret != "new" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, `{"access_token": "new"}`)
	})
	for name, with := range map[string]func(secret string) *module.Module{
		"the last URL is down": func(secret string) *module.Module { return declared(r.url+","+down, "bearer.auth.token="+secret) },
		"the issuer of tokens": func(secret string) *module.Module {
			return declared(r.url, "bearer.auth.issuer.endpoint.url="+issuer, "bearer.auth.client.id=shop", "bearer.auth.client.secret="+secret)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := open(t, with("old"), Options{Reread: func() (*module.Module, error) { return with("new"), nil }})
			if err := settled(t, c, 1, time.Now()); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestARejectedTokenIsReplacedOverTLS(t *testing.T) {
	t.Parallel()
	r, _ := fake(t, srfake.WithAuth("Bearer token-2"))
	secure := memnet.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.Header.Get("target-sr-cluster") != "lsrc-1" {
			t.Errorf("the headers are %v", request.Header)
		}
		r.Handler().ServeHTTP(w, request)
	}))
	t.Cleanup(secure.Close)
	authority := certs.WriteFile(t, certs.CertPEM(secure.Certificate()))
	var tokens atomic.Int32
	issuer := issue(t, func(w http.ResponseWriter, request *http.Request) {
		if id, secret, _ := request.BasicAuth(); id == "shop" && secret == "s" {
			fmt.Fprintf(w, `{"access_token": "token-%d", "expires_in": 3600}`, tokens.Add(1))
		}
	})
	c := open(t, declared(secure.URL, "ssl.ca.location="+authority, "bearer.auth.issuer.endpoint.url="+issuer, "bearer.auth.client.id=shop",
		"bearer.auth.client.secret=s", "bearer.auth.logical.cluster=lsrc-1"), Options{})
	if err := settled(t, c, 1, time.Now()); err != nil || tokens.Load() != 2 {
		t.Errorf("%v, with %d tokens", err, tokens.Load())
	}
}

func TestPropertiesAreCheckedWithoutARequest(t *testing.T) {
	for properties, want := range map[string]string{
		"basic.auth.user.info=ann":                             "has no password",
		"basic.auth.user.info=a:b bearer.auth.token=t":         "are both given",
		"bearer.auth.issuer.endpoint.url=https://id.invalid/t": "needs bearer.auth.client.id",
		"basic.auth.credentials.source=SASL_INHERIT":           "has no credentials of its own",
		"basic.auth.user.inf=a:b":                              `did you mean "basic.auth.user.info"`,
		"auto.register.schemas=true":                           "workers register no schemas",
	} {
		m := declared("https://registry.invalid", strings.Fields(properties)...)
		if said := module.Errors(append(kafka.Check(m), kafka.Warnings(m)...)).Error(); !strings.Contains(said, want) {
			t.Errorf("%s: %q lacks %q", properties, said, want)
		}
	}
}

func TestTheCacheKeepsWhatWasUsedLast(t *testing.T) {
	virtual.Test(t, testTheCacheKeepsWhatWasUsedLast)
}

func testTheCacheKeepsWhatWasUsedLast(t *testing.T) {
	var requests atomic.Int32
	c := open(t, declared(serve(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{"schema":"\"long\""}`)
	})), Options{})
	for n := range uint32(cached + 10) {
		if err := errors.Join(once(t, c, 1), once(t, c, n+2)); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.entries) != cached || requests.Load() != cached+11 {
		t.Errorf("%d entries after %d requests", len(c.entries), requests.Load())
	}
}

func TestANewVersionIsWrittenAfterAMinuteOrWhenTheOldOneDoesNotFit(t *testing.T) {
	virtual.Test(t, testANewVersionIsWrittenAfterAMinuteOrWhenTheOldOneDoesNotFit)
}

func testANewVersionIsWrittenAfterAMinuteOrWhenTheOldOneDoesNotFit(t *testing.T) {
	r, requests := fake(t)
	c := open(t, declared(r.url), Options{})
	write := func(json string) string {
		data, err := Writer{Client: c, Since: time.Now()}.Value(t.Context(), "notes", "", []byte(json))
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint("schema ", data[4])
	}
	first := write(`"a"`)
	r.SeedSchema("notes", 2, 2, sr.Schema{Schema: `["string","boolean"]`})
	if got := fmt.Sprint(first, write(`"b"`), requests.Load(), write(`true`)); got != "schema 1schema 11schema 2" {
		t.Errorf("written with %s", got)
	}
	if got := write(`[]`); !strings.Contains(got, "does not fit schema 2 of subject notes") {
		t.Error(got)
	}

	r.SeedSchema("notes", 3, 3, sr.Schema{Schema: `["string","boolean","long"]`})
	c.mu.Lock()
	e := c.entryLocked(key{subject: "notes"})
	e.asked, e.next = e.asked.Add(-latestFor), time.Time{}
	c.mu.Unlock()
	if got := write(`"c"`); got != "schema 2" {
		t.Errorf("the write has waited for the registry: %s", got)
	}
	c.running.Wait()
	if got := write(`"d"`); got != "schema 3" {
		t.Errorf("after a minute: %s", got)
	}
}

func TestTheModuleSaysWhichValuesOfUnionsAreNamed(t *testing.T) {
	each(t, map[string]string{"needed": `5`, "always": `{"long":5}`}, func(t *testing.T, want string) {
		r := declared(newMock(t, &mock{}, version{subject: "in-value", id: 1, schema: `["int","long"]`}).url)
		if want != `5` {
			r.Registries[0].UnionNames = "always"
		}
		c := open(t, r, Options{})
		shown := ShowValue(c.Waiting(t.Context(), time.Minute), "in", append(schemas.AppendPrefix(nil, 1), 2, 10), nil)
		_, err := Writer{Client: c}.Value(t.Context(), "in-value", "", []byte(`5`))
		if shown.Text != want || (err == nil) != (want == `5`) {
			t.Errorf("it is read as %+v; writing 5: %v", shown, err)
		}
	})
}
