package cli

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestEitherNameOfAFlagOverridesTheVariablesOfBoth(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"--since", "--from"} {
		flags := pflag.NewFlagSet("list", pflag.ContinueOnError)
		value := flags.String("since", "", "")
		AddAlias(flags, "since", "from")
		if err := flags.Parse([]string{name, "typed"}); err != nil {
			t.Fatal(err)
		}
		if err := readEnvironment(flags, func(string) (string, bool) { return "variable", true }); err != nil || *value != "typed" {
			t.Errorf("%s gives %q and the error %v, want the typed value", name, *value, err)
		}
	}
}
