package embedded_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/embedded"
	"github.com/statefun-kafka/statefun-kafka/statefun"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

func TestARecordThatFillsNoFieldIsLoggedOnce(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		type change struct{ Row *struct{ Name string } }
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		o, read := quiet(t), make(chan error, 1)
		o.Logger = slog.New(slog.NewTextHandler(log, nil))
		app, rows := embedded.New("shop", o), embedded.Go("example/rows", text, embedded.ByKey[[]byte](greeterType))
		app.Ingress(rows)
		app.Function(statefun.Function{Type: greeterType, Invoke: func(_ *statefun.Context, m statefun.Message) error {
			_, err := statefun.JSON[change](text.Name()).From(m)
			read <- err
			return nil
		}})
		stop := start(t, app)
		for _, value := range []string{`{}`, `{"@type":"a"}`, `{"op":"d","row":null}`, `{"name":"Ada"}`, `{"id":7}`} {
			if err := rows.Append(wait.Context(t), "7", []byte(value)); err != nil {
				t.Fatal(err)
			}
			if err := wait.Receive(t, "the call", read); err != nil {
				t.Error(err)
			}
		}
		stop()
		if said, _ := os.ReadFile(log.Name()); strings.Count(string(said), "fills no field") != 1 || !strings.Contains(string(said), "field=name") {
			t.Errorf("the log has\n%s", said)
		}
	})
}
