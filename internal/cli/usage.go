package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// checkCommandLine rejects arguments that cobra would misread, or would report with an unhelpful message.
func checkCommandLine(root *cobra.Command, args []string) (*cobra.Command, error) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	if len(args) > 0 && strings.HasPrefix(args[0], "__") {
		return root, nil // a shell asks for completions
	}
	if len(args) > 1 && args[0] == "help" {
		args = args[1:]
	}
	cmd, rest, err := root.Find(args)
	if err != nil {
		return root, unknownCommand(root, args)
	}
	for _, arg := range rest {
		if arg == "--" {
			break
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(arg, "-"), "=")
		if len(name) < 2 || !strings.HasPrefix(arg, "-") || strings.HasPrefix(name, "-") {
			continue
		}
		// -module would be -m with the value odule.
		if cmd.Flag(name) != nil || cmd.InheritedFlags().Lookup(name) != nil {
			return cmd, fmt.Errorf("-%s: long flags have two dashes: --%s", name, name)
		}
	}
	return cmd, nil
}

func unknownCommand(root *cobra.Command, args []string) error {
	i := slices.IndexFunc(args, func(a string) bool { return !strings.HasPrefix(a, "-") })
	name := args[max(i, 0)]
	if isPython(name) {
		return fmt.Errorf("%s is not a command: %s", name, adviceForPython(name))
	}
	if LooksLikeModule(name) {
		return fmt.Errorf("%s is not a command: give a module with --module, as in statefun-kafka run --module %s", name, name)
	}
	var known []string
	for _, c := range root.Commands() {
		known = append(known, c.Name())
	}
	if near := module.Nearest(name, known); near != "" {
		return fmt.Errorf("unknown command %q: did you mean %q?", name, near)
	}
	return fmt.Errorf("unknown command %q", name)
}

// isPython reports whether an argument names a Python program, as app.py and app.py:shop do.
func isPython(arg string) bool {
	suffix, _, _ := strings.Cut(filepath.Ext(arg), ":")
	return suffix == ".py"
}

// adviceForPython names the package, because this program has none of these commands by itself.
func adviceForPython(file string) string {
	return fmt.Sprintf("a Python program runs with the Python package's statefun-kafka dev %s, and in production with its commands serve and module", file)
}

// LooksLikeModule reports whether an argument has the suffix of a YAML file, or names an existing
// file that is no Python program.
func LooksLikeModule(arg string) bool {
	ext := filepath.Ext(arg)
	_, err := os.Stat(arg)
	return err == nil && !isPython(arg) || ext == ".yaml" || ext == ".yml"
}

// NoArgs is cobra.NoArgs with advice for a user who has left out --module.
func NoArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(args) == 0:
		return nil
	case cmd.Flags().Lookup("module") != nil && isPython(args[0]):
		return fmt.Errorf("%s takes no arguments: %s", cmd.Name(), adviceForPython(args[0]))
	case cmd.Flags().Lookup("module") != nil && LooksLikeModule(args[0]):
		return fmt.Errorf("%s takes no arguments: give the module with --module %s", cmd.Name(), args[0])
	}
	return fmt.Errorf("%s takes no arguments, but it got %q", cmd.Name(), args[0])
}

// ExactArgs checks that there is one argument for each name.
func ExactArgs(cmd *cobra.Command, args []string, names ...string) error {
	switch {
	case len(args) < len(names):
		return fmt.Errorf("%s is missing", names[len(args)])
	case len(args) > len(names):
		return fmt.Errorf("%s takes %s, but it got %q too: text with spaces has to be in quotes", cmd.Name(), Count(len(names), "argument"), args[len(names)])
	}
	return nil
}

// ExplainFlagError rewrites an error of the flag parser for users, and suggests the flag that was probably meant.
func ExplainFlagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "":
		var known []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { known = append(known, f.Name) })
		if near := module.Nearest(unknown.GetSpecifiedName(), known); near != "" {
			return fmt.Errorf("%w: did you mean --%s?", err, near)
		}
		name := unknown.GetSpecifiedName()
		if slices.ContainsFunc(cmd.Root().Commands(), func(c *cobra.Command) bool { return c.Name() == name }) {
			return fmt.Errorf("%w: did you mean the command, statefun-kafka %s?", err, name)
		}
	case errors.As(err, &invalid):
		return fmt.Errorf("--%s %q: %w", invalid.GetFlag().Name, invalid.GetValue(), explainValue(invalid))
	}
	return err
}

// explainValue says which values a flag accepts.
func explainValue(invalid *pflag.InvalidValueError) error {
	switch invalid.GetFlag().Value.Type() {
	case "int", "int16", "int32":
		return errors.New("want a whole number")
	case "duration":
		return errors.New("want a time like 30s, 5m or 72h")
	case "bool":
		return errors.New("want true or false")
	}
	return invalid.Unwrap()
}

// flagRules are the module's checks for values that flags can give too.
var flagRules = map[string]func(text string) error{
	"application-id": module.CheckApplicationID,
	"worker-id":      module.CheckWorkerID,
	"topic":          module.CheckTopic,
	"partitions": func(text string) error {
		n, err := strconv.ParseInt(text, 10, 64)
		return errors.Join(err, module.CheckNumber("partitions", n))
	},
}

// checkRule applies a rule to each value of a flag. An empty value counts as not given.
func checkRule(f *pflag.Flag, rule func(string) error) error {
	values := []string{f.Value.String()}
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values = list.GetSlice()
	}
	for _, v := range values {
		if v == "" {
			continue
		}
		if err := rule(v); err != nil {
			return fmt.Errorf("--%s: %w", f.Name, err)
		}
	}
	return nil
}

// checkFlags rejects values that the type of a flag allows but no command can use.
func checkFlags(flags *pflag.FlagSet) error {
	var errs []error
	flags.VisitAll(func(f *pflag.Flag) {
		value := f.Value.String()
		switch kind := f.Value.Type(); {
		case !f.Changed:
		case slices.Contains([]string{"int", "int16", "int32", "duration"}, kind) && strings.HasPrefix(value, "-"):
			errs = append(errs, fmt.Errorf("--%s %s: want 0 or more", f.Name, value))
		case f.Name == "timeout" && value == "0s" && f.DefValue != "0s":
			errs = append(errs, fmt.Errorf("--%s %s: want a time like 30s", f.Name, value))
		case f.Name == brokersFlag:
			errs = append(errs, checkBrokers(f.Value.(pflag.SliceValue).GetSlice()))
		case flagRules[f.Name] != nil && kind != topicsType: // a TopicsFlag checks its own values
			errs = append(errs, checkRule(f, flagRules[f.Name]))
		}
	})
	return errors.Join(errs...)
}

const brokersFlag = "brokers"

func checkBrokers(list []string) error {
	if len(list) == 0 {
		return fmt.Errorf("--%s is empty: want HOST:PORT,…, like kafka:9092", brokersFlag)
	}
	for _, address := range list {
		if err := module.CheckBroker(strings.TrimSpace(address)); err != nil {
			return fmt.Errorf("--%s: %w", brokersFlag, err)
		}
	}
	return nil
}
