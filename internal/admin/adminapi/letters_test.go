package adminapi_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/admin/adminapi"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/test/harness/controltest"
)

func letter(partition int32, offset int64, function string) control.DeadLetter {
	return control.DeadLetter{LetterPosition: control.LetterPosition{Partition: partition, Offset: offset}, Time: time.Now().Add(-time.Hour).UTC(), Reason: "failed",
		Function: function, Key: fmt.Sprint("user-", offset), Headers: []control.Header{{Key: "trace", Value: []byte("Ada")}},
		Value: control.Value{Type: "example/raw", Size: 3, Bytes: []byte("Ada")}}
}

// letters is an application of two workers with dead letters in all partitions of their topic.
func letters(t *testing.T) (*controltest.Application, string) {
	app := controltest.New(2)
	base := serve(t, app.Join("a", 0), adminapi.Config{}, access.Config{})
	serve(t, app.Join("b", 1), adminapi.Config{}, access.Config{})
	for partition := range int32(6) {
		for offset := range int64(40) {
			app.GiveUp(letter(partition, offset, "example/greeter"))
		}
	}
	return app, base
}

func TestPagesOfDeadLetters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, base := letters(t)
		for _, order := range []string{"newest", "oldest"} {
			var want []string
			for i := range 6 * 40 {
				offset := i % 40
				if order == "newest" {
					offset = 39 - offset
				}
				want = append(want, fmt.Sprintf("%d/%d", i/40, offset))
			}
			if found := pagesOfLetters(t, base, order); !slices.Equal(found, want) {
				t.Errorf("%s first: %d letters, want %d in their order: %v", order, len(found), len(want), found)
			}
		}
		for _, query := range []string{"cursor=x", "cursor=1-2", "from=yesterday", "from=", "order=any"} {
			if a := ask(t, "GET", base+"/dead-letters?"+query, ""); a.status != http.StatusUnprocessableEntity {
				t.Errorf("%s: %d %s", query, a.status, a.body)
			}
		}
	})
}

// pagesOfLetters collects all pages of a list.
func pagesOfLetters(t *testing.T, base, order string) []string {
	t.Helper()
	var found []string
	for cursor := ""; ; {
		var page adminapi.LetterList
		ask(t, "GET", base+"/dead-letters?limit=33&order="+order+"&cursor="+cursor, "").into(t, &page)
		for _, l := range page.DeadLetters {
			found = append(found, l.String())
		}
		if cursor = page.Cursor; cursor == "" {
			return found
		}
	}
}

func TestADeadLetterIsReplayedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		app, base := letters(t)
		for partition := range 6 {
			path := fmt.Sprintf("%s/dead-letters/%d/7/replay", base, partition)
			for i, step := range []struct {
				query  string
				status int
			}{{"?dryRun=true", 200}, {"", 200}, {"", 409}, {"?dryRun=true", 409}} {
				if a := ask(t, "POST", path+step.query, ""); a.status != step.status || strings.Contains(a.body, "ETag") {
					t.Errorf("partition %d, step %d: %d %s", partition, i, a.status, a.body)
				}
			}
		}
		if n := len(app.Changes()); n != 6 {
			t.Errorf("%d replays, want 6", n)
		}
		for path, status := range map[string]int{"/dead-letters/0/999/drop": 404,
			"/dead-letters/0/-1/drop": 422, "/dead-letters/x/1/drop": 422, "/dead-letters/2147483648/1/drop": 422} {
			if a := ask(t, "POST", base+path, ""); a.status != status {
				t.Errorf("%s: %d, want %d: %s", path, a.status, status, a.body)
			}
		}
	})
}
