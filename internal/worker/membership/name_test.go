package membership

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/cluster"
	"github.com/statefun-kafka/statefun-kafka/internal/state"
)

// groupAnswers are the members that a group can describe, each under a letter.
var groupAnswers = map[rune][]cluster.Member{
	'0': nil,
	'a': {{Name: "w", Nonce: "other", ID: "m1", Coordinator: 1}},
	'b': {{Name: "w", Nonce: "other", ID: "m1", Coordinator: 2}},
	'c': {{Name: "w", Nonce: "third", ID: "m2", Coordinator: 1}},
	'?': {{Name: "w", ID: "m1", Coordinator: 1}}, // the group rebalances
}

// judgeAnswers gives a worker one of groupAnswers each second, and none for a dot. It returns the
// worker's decision, and how many letters came before the one that decided.
func judgeAnswers(letters string) (decision string, after int) {
	const session = 3 * time.Second
	w, s := Worker{Name: "w"}, suspicion{until: time.Now().Add(session), watch: sessionWatch{session: session}}
	for i, letter := range letters {
		if members, answered := groupAnswers[letter]; answered {
			holder, copied := w.namesake(state.Identity{Nonce: "own"}, "folder", members)
			if over, err := s.judge(time.Now(), holder, copied); over {
				return map[bool]string{true: "join", false: "refuse"}[err == nil], i
			}
		}
		time.Sleep(time.Second)
	}
	return "wait", len(letters) - 1
}

func TestANameIsClearedOnlyByWhatTheGroupTells(t *testing.T) {
	for name, test := range map[string]struct{ answers, want string }{
		"nobody has it": {"0", "join"},
		"a dead process, until its session is over": {"aaaa", "wait"},
		"a dead process":                             {"aaaa0", "join"},
		"a live process":                             {"aaaaaa", "refuse"},
		"a group that rebalances all the time":       {"????", "join"},
		"a group that rebalances for a whole drain":  {"a" + strings.Repeat("?", 60), "wait"},
		"a dead process after a rebalance":           {"aaa?aaaa0", "join"},
		"a live process after a rebalance":           {"aaa?aaaaaa", "refuse"},
		"a dead process after a broker's restart":    {"a.....aaaa0", "join"},
		"a live process after a broker's restart":    {"a.....aaaaaa", "refuse"},
		"a dead process, and no broker at the start": {"......aaaa0", "join"},
		"a dead process under a new coordinator":     {"aaabbbb0", "join"},
		"a live process under a new coordinator":     {"aaabbbbbb", "refuse"},
		"two dead processes in a row":                {"aaacccc0", "join"},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got, after := judgeAnswers(test.answers); got != test.want || after != len(test.answers)-1 {
				t.Errorf("%s: %s after %s, want %s after %s", name, got, test.answers[:after+1], test.want, test.answers)
			}
		})
	}
}
