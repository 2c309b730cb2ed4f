package main

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/statefun-kafka/statefun-kafka/statefun/statefuntest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// TestTheProgramTellsItsStory plays the customers who answer. The bank waits for them, however slow the machine is. What one
// customer does stays in order; customers are mixed.
func TestTheProgramTellsItsStory(t *testing.T) {
	t.Parallel()
	got := story(t, only("ada", "bob", "dora"), time.Hour)
	want := []string{
		"decision  ada pays 3.50 at café (DE): approved, nothing unusual",
		"decision  ada pays 18.90 at books (DE): approved, nothing unusual",
		"to ada    did you pay 950.00 at gems (NZ)? (abroad, far more than usual)",
		"ada       no",
		"decision  ada pays 950.00 at gems (NZ): DECLINED, the customer does not know it, the account is blocked",
		"decision  ada pays 3.50 at café (DE): DECLINED, the account is blocked",
		"decision  bob pays 4.20 at café (FR): approved, nothing unusual",
		"to bob    did you pay 410.00 at hotel (ES)? (abroad, far more than usual)",
		"bob       yes",
		"decision  bob pays 410.00 at hotel (ES): approved, the customer knows it",
		"decision  bob pays 15.00 at books (FR): approved, nothing unusual",
		"decision  dora pays 3.90 at café (DE): approved, nothing unusual",
		"to dora   did you pay 15.00 at gems (NZ)? (abroad, a merchant with a record)",
		"dora      yes",
		"decision  dora pays 15.00 at gems (NZ): approved, the customer knows it",
		"merchant  gems: 2 payments, 1 of them fraud",
	}
	for _, of := range []string{"ada", "bob", "dora", "merchant"} {
		others := func(line string) bool { return !strings.Contains(line, of) }
		if g, w := slices.DeleteFunc(slices.Clone(got), others), slices.DeleteFunc(slices.Clone(want), others); !slices.Equal(g, w) {
			t.Errorf("of %s came\n%s\nand not\n%s", of, strings.Join(g, "\n"), strings.Join(w, "\n"))
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d lines and not %d", len(got), len(want))
	}
}

func TestThePaymentOfASilentCustomerIsDeclined(t *testing.T) {
	t.Parallel()
	// On a busy machine the question may come after the decision, or not before the end.
	got := slices.DeleteFunc(story(t, only("carl"), 100*time.Millisecond), func(line string) bool {
		return line == "to carl   did you pay 899.00 at phones (US)? (abroad, far more than usual)"
	})
	want := []string{
		"decision  carl pays 22.00 at books (DE): approved, nothing unusual",
		"decision  carl pays 899.00 at phones (US): DECLINED, no answer from the customer",
		"merchant  gems: 0 payments, 0 of them fraud",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the program says %q, want %q", got, want)
	}
}

// only is the script for some of the customers.
func only(customers ...string) (rounds [][][]Payment) {
	for _, round := range script {
		rounds = append(rounds, slices.DeleteFunc(slices.Clone(round), func(list []Payment) bool { return !slices.Contains(customers, list[0].Account) }))
	}
	return rounds
}

// story runs the program and gives the lines that it prints.
func story(t *testing.T, script [][][]Payment, patience time.Duration) []string {
	t.Helper()
	var out bytes.Buffer
	if err := run(wait.Context(t), &out, slog.New(slog.DiscardHandler), script, patience); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	t.Logf("\n%s", out.String())
	return strings.Split(strings.TrimSpace(out.String()), "\n")
}

// TestAnAnswerAfterTheDecisionChangesNothing runs the functions alone, on a clock that the test turns.
func TestAnAnswerAfterTheDecisionChangesNothing(t *testing.T) {
	h := statefuntest.New(t, newAccount(time.Hour), merchant)
	account := accountType.At("ada")
	pay := func(id, country string, cents int64) {
		h.Send(account, paymentType.Of(Payment{ID: id, Account: "ada", Merchant: "gems", Country: country, Cents: cents}))
	}
	pay("p1", "DE", 100)
	pay("p2", "NZ", 90_000)
	if n := len(h.Egress(questions)); n != 1 {
		t.Fatalf("%d questions", n)
	}
	h.Advance(2 * time.Hour)
	h.Send(account, answerType.Of(Answer{"p2", false}))
	if n := len(h.Kafka("bank/decisions")); n != 2 {
		t.Errorf("%d decisions", n)
	}
	if known, _ := statefuntest.State(h, account, profile); known.Blocked || known.Payments != 1 {
		t.Errorf("the profile is %+v", known)
	}
}
