package plan

import (
	"strings"
	"testing"
)

func TestAModuleListsAnOutputTopicOnlyOnceItsNameIsKnown(t *testing.T) {
	t.Setenv("STAGE", "test")
	a := &App{Name: "shop", Outputs: []*Output{
		{Declared: "receipts"}, {Declared: "${STAGE}-mails"}, {Declared: "${NO_SUCH_VARIABLE}-log"}, {Declared: "receipts"},
	}}
	lists := func(want string) {
		t.Helper()
		if text := string(a.Module(DefaultAddresses)); !strings.Contains(text, "outputTopics: "+want+"\n") {
			t.Errorf("the module does not list %s:\n%s", want, text)
		}
	}
	lists(`["receipts"]`)
	if err := a.ExpandOutputs(); err == nil || !strings.Contains(err.Error(), "NO_SUCH_VARIABLE") {
		t.Errorf("the missing variable is reported as %v", err)
	}
	lists(`["receipts","test-mails"]`)
}
