package cli

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// exclusiveFlags maps a flag to its alternative. Either flag on the command line overrides the variables of both.
var exclusiveFlags = map[string]string{"token": "token-file", "token-file": "token"}

// otherName is the annotation by which a flag and its alias name each other.
const otherName = "other-name"

// AddAlias gives a flag a second name. Either name on the command line overrides the variables of both.
func AddAlias(flags *pflag.FlagSet, name, alias string) {
	flag := flags.Lookup(name)
	flags.VarPF(flag.Value, alias, "", "the same as --"+name).Annotations = map[string][]string{otherName: {name}}
	_ = flags.SetAnnotation(name, otherName, []string{alias}) // the flag exists
}

// noVariable is the annotation of the flags of IgnoreVariables.
const noVariable = "no-variable"

// IgnoreVariables lets only the command line set some flags. It is for new flags of a released command
// whose variables scripts may have set for other commands.
func IgnoreVariables(flags *pflag.FlagSet, names ...string) {
	for _, name := range names {
		_ = flags.SetAnnotation(name, noVariable, []string{"true"}) // the flag exists
	}
}

// readEnvironment fills every flag that was not given from its STATEFUN_ variable. Several values of a flag that may be
// repeated are separated by commas.
func readEnvironment(flags *pflag.FlagSet, lookup func(string) (string, bool)) error {
	var errs []error
	given := map[string]bool{}
	flags.Visit(func(f *pflag.Flag) {
		given[f.Name] = true
		for _, name := range f.Annotations[otherName] {
			given[name] = true
		}
	})
	flags.VisitAll(func(f *pflag.Flag) {
		name := EnvName(f.Name)
		value, ok := lookup(name)
		ignored := f.Name == "help" || f.Annotations[noVariable] != nil
		if !ok || value == "" || given[f.Name] || given[exclusiveFlags[f.Name]] || ignored { // an empty variable counts as unset
			return
		}
		values := []string{value}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			errs = append(errs, list.Replace(nil))
			values = strings.Split(value, ",")
		}
		for _, v := range values {
			err := flags.Set(f.Name, v)
			if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
				err = explainValue(invalid)
			}
			if err != nil {
				errs = append(errs, fmt.Errorf("environment variable %s=%q: %w", name, value, err))
			}
		}
	})
	return errors.Join(errs...)
}

// EnvName returns the name of the environment variable that stands for a flag.
func EnvName(flag string) string {
	return "STATEFUN_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// logFlags are --log-level and --log-format.
type logFlags struct{ level, format string }

func (l *logFlags) add(flags *pflag.FlagSet) {
	flags.StringVar(&l.level, "log-level", "info", "lowest level to log: debug, info, warn or error")
	flags.StringVar(&l.format, "log-format", "auto", "text, json, or auto: text on a terminal, JSON otherwise")
}

func (l *logFlags) logger(w io.Writer) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(l.level)); err != nil {
		return nil, fmt.Errorf("--log-level %q: want debug, info, warn or error", l.level)
	}
	options := &slog.HandlerOptions{Level: level}
	visible := wording.VisibleWriter(w)
	switch {
	case l.format == "text", l.format == "auto" && IsTerminal(w):
		return slog.New(slog.NewTextHandler(visible, options)), nil
	case l.format == "json", l.format == "auto":
		return slog.New(slog.NewJSONHandler(visible, options)), nil
	}
	return nil, fmt.Errorf("--log-format %q: want text, json or auto", l.format)
}

// IsTerminal reports whether w is a terminal or another character device.
func IsTerminal(w io.Writer) bool {
	f, ok := fileOf(w)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// TopicsFlag is the value of a repeatable flag NAME or NAME:PARTITIONS.
type TopicsFlag struct{ Topics []broker.Topic }

// String implements pflag.Value.
func (t *TopicsFlag) String() string {
	var list []string
	for _, topic := range t.Topics {
		list = append(list, fmt.Sprintf("%s:%d", topic.Name, topic.Partitions))
	}
	return strings.Join(list, ",")
}

// Type implements pflag.Value.
func (t *TopicsFlag) Type() string { return topicsType }

const topicsType = "NAME[:PARTITIONS]"

// Set implements pflag.Value.
func (t *TopicsFlag) Set(s string) error {
	topic, err := parseTopic(s)
	if err != nil {
		return err
	}
	t.Topics = append(t.Topics, topic)
	return nil
}

// Append implements pflag.SliceValue.
func (t *TopicsFlag) Append(s string) error { return t.Set(s) }

// Replace implements pflag.SliceValue.
func (t *TopicsFlag) Replace(list []string) error {
	t.Topics = nil
	for _, s := range list {
		if err := t.Set(s); err != nil {
			return err
		}
	}
	return nil
}

// GetSlice implements pflag.SliceValue.
func (t *TopicsFlag) GetSlice() []string { return strings.Split(t.String(), ",") }

// DefaultPartitions is the partition count of a topic that is given without one.
const DefaultPartitions = 4

func parseTopic(s string) (broker.Topic, error) {
	name, count, found := strings.Cut(s, ":")
	if err := module.CheckTopic(name); name != "" && err != nil {
		return broker.Topic{}, err
	}
	if !found && name != "" {
		return broker.Topic{Name: name, Partitions: DefaultPartitions}, nil
	}
	n, err := strconv.ParseInt(count, 10, 32)
	if err != nil || n < 1 || name == "" {
		return broker.Topic{}, errors.New("want NAME or NAME:PARTITIONS, like names:4")
	}
	return broker.Topic{Name: name, Partitions: int32(n)}, nil
}

// OutputFlag is --output text|json.
type OutputFlag struct{ Format string }

// Add defines the flag.
func (o *OutputFlag) Add(flags *pflag.FlagSet) {
	flags.StringVarP(&o.Format, "output", "o", "text", "text or json")
}

// IsJSON reports whether the format is json. An unknown format is a usage error.
func (o *OutputFlag) IsJSON() (bool, error) {
	switch o.Format {
	case "text":
		return false, nil
	case "json":
		return true, nil
	}
	return false, Usagef("--output %q: want text or json", o.Format)
}

// ExplicitOutputFlag is an OutputFlag that ignores STATEFUN_OUTPUT. Scripts that set the variable for other commands rely on text from this command.
type ExplicitOutputFlag struct {
	OutputFlag
	onCommandLine bool
}

// WrapArgs returns a check of the arguments that also notes whether the flag is given. Cobra runs the check before the environment is read.
func (o *ExplicitOutputFlag) WrapArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		o.onCommandLine = cmd.Flags().Changed("output")
		return check(cmd, args)
	}
}

// IsJSON reports whether the command line has --output json.
func (o *ExplicitOutputFlag) IsJSON() (bool, error) {
	if !o.onCommandLine {
		return false, nil
	}
	return o.OutputFlag.IsJSON()
}

// CheckedString is the value of a flag whose text has to pass a check.
type CheckedString struct {
	Text     *string
	TypeName string // shown in the help
	Check    func(string) error
}

// String implements pflag.Value.
func (c CheckedString) String() string { return *c.Text }

// Type implements pflag.Value.
func (c CheckedString) Type() string { return c.TypeName }

// Set implements pflag.Value.
func (c CheckedString) Set(s string) error {
	if err := c.Check(s); err != nil {
		return err
	}
	*c.Text = s
	return nil
}

// AddHostPort defines a flag of the type HOST:PORT, as flags.StringVar defines a string.
func AddHostPort(flags *pflag.FlagSet, text *string, name, defaultValue, usage string) {
	*text = defaultValue
	flags.Var(CheckedString{text, "HOST:PORT", checkHostPort}, name, usage)
}

func checkHostPort(s string) error {
	host, port, err := net.SplitHostPort(s)
	_, portErr := strconv.ParseUint(port, 10, 16)
	if err != nil || portErr != nil || strings.ContainsAny(host, "/ ") {
		return errors.New("want HOST:PORT, like 127.0.0.1:9090; port 0 picks a free port")
	}
	return nil
}

// TimeFlag is the value of a flag for a time in the past: a duration before now, a time of today, or a date.
type TimeFlag struct{ Time time.Time }

// String implements pflag.Value.
func (m *TimeFlag) String() string {
	if m.Time.IsZero() {
		return ""
	}
	return m.Time.Format(time.RFC3339Nano)
}

// OrNil returns the time, or nil if the flag is not given.
func (m *TimeFlag) OrNil() *time.Time {
	if m.Time.IsZero() {
		return nil
	}
	return &m.Time
}

// InFuture reports whether the time is further ahead than clocks usually differ.
func (m *TimeFlag) InFuture() bool { return time.Until(m.Time) > time.Minute }

// Type implements pflag.Value.
func (m *TimeFlag) Type() string { return "TIME" }

// Set implements pflag.Value.
func (m *TimeFlag) Set(text string) (err error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		m.Time = time.Now().Add(-ago)
		return nil
	}
	if ago, err := module.ParseDuration(text); err == nil && strings.HasSuffix(text, "d") { // days, as in the module's key keep
		m.Time = time.Now().Add(-ago)
		return nil
	}
	if strings.Contains(text, ":") && !strings.Contains(text, "-") { // a time without a date is of today
		text = time.Now().Format(time.DateOnly) + " " + text
	}
	if at, ok := protocol.ParseZonedTime(text); ok {
		m.Time = at
		return nil
	}
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04", time.DateOnly} {
		if m.Time, err = time.ParseInLocation(layout, text, time.Local); err == nil {
			return nil
		}
	}
	return errors.New("want how long ago, like 2h, or a time like 2026-01-31T12:00:00Z, or 12:00 for today")
}

// FromInFutureFormat is the format of the error for a --from that is in the future.
const FromInFutureFormat = "--from %s is in the future: a time without a date is one of today"
