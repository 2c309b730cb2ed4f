package main

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/wording"
	"github.com/statefun-kafka/statefun-kafka/module"
)

// sameThing are flags of which only one can be given. Either of them beats the variables of both.
var sameThing = map[string]string{"token": "token-file", "token-file": "token"}

// readEnvironment fills every flag that was not given from its STATEFUN_ variable. Several values of a flag that may be
// repeated are separated by commas.
func readEnvironment(flags *pflag.FlagSet, lookup func(string) (string, bool)) error {
	var faults []error
	given := map[string]bool{}
	flags.Visit(func(f *pflag.Flag) { given[f.Name] = true })
	flags.VisitAll(func(f *pflag.Flag) {
		name := variable(f.Name)
		value, ok := lookup(name)
		if !ok || value == "" || f.Changed || given[sameThing[f.Name]] || f.Name == "help" { // an empty variable is one that is not set
			return
		}
		values := []string{value}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			faults = append(faults, list.Replace(nil))
			values = strings.Split(value, ",")
		}
		for _, v := range values {
			err := flags.Set(f.Name, v)
			var invalid *pflag.InvalidValueError
			if errors.As(err, &invalid) {
				err = wanted(invalid)
			}
			if err != nil {
				faults = append(faults, fmt.Errorf("environment variable %s=%q: %w", name, value, err))
			}
		}
	})
	return errors.Join(faults...)
}

func variable(flag string) string {
	return "STATEFUN_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// logFlags say what is logged and how.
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
	case l.format == "text", l.format == "auto" && isTerminal(w):
		return slog.New(slog.NewTextHandler(visible, options)), nil
	case l.format == "json", l.format == "auto":
		return slog.New(slog.NewJSONHandler(visible, options)), nil
	}
	return nil, fmt.Errorf("--log-format %q: want text, json or auto", l.format)
}

func isTerminal(w io.Writer) bool {
	f, ok := fileOf(w)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// moduleFlags choose the module and what beats its settings.
type moduleFlags struct {
	paths         []string
	brokers       []string
	oneCluster    bool // the brokers stand for every address
	applicationID string
	lenient       bool
	strict        bool   // see addStrict
	commandConfig string // file with client properties
}

func (m *moduleFlags) add(flags *pflag.FlagSet) {
	m.addWithoutBrokers(flags)
	flags.StringSliceVarP(&m.brokers, brokersFlag, "b", nil, "addresses of Kafka brokers, HOST:PORT,…; default: from the module")
}

// addForCluster is for a command that can do without a module.
func (m *moduleFlags) addForCluster(flags *pflag.FlagSet) {
	m.add(flags)
	flags.StringVar(&m.commandConfig, "command-config", "", "Java properties file with client settings, as for Kafka's own tools; only without a module")
}

// addWithoutBrokers is for a command that brings its own broker.
func (m *moduleFlags) addWithoutBrokers(flags *pflag.FlagSet) {
	flags.StringArrayVarP(&m.paths, "module", "m", nil, "module file, or a folder of module files; can be repeated")
	flags.StringVar(&m.applicationID, "application-id", "", "name of the application; default: from the module")
	flags.BoolVar(&m.lenient, "lenient", false, "only warn about unknown keys in documents of a kind statefun-kafka.v1/…, where they are errors otherwise")
}

// addStrict is for the commands that take a module into use.
func (m *moduleFlags) addStrict(flags *pflag.FlagSet) {
	flags.BoolVar(&m.strict, "strict", false, "treat unknown keys as errors, not as warnings")
}

// load reads the module and logs its warnings.
func (m *moduleFlags) load(p *program) (*module.Module, error) {
	if len(m.paths) == 0 {
		return nil, usagef("no module: give --module FILE")
	}
	p.chosen = m.chosen()
	mod, err := m.again(p)
	if err != nil {
		return nil, fmt.Errorf("the module is not valid:\n%w", err)
	}
	return mod, nil
}

// again reads the module as load did, for a worker that runs.
func (m *moduleFlags) again(p *program) (*module.Module, error) {
	mod, err := module.Load(m.paths, m.options(p))
	if err != nil {
		return nil, err
	}
	for _, w := range mod.Warnings {
		p.log.Warn("warning about the module", "warning", p.advice(w.Error()))
	}
	return mod, nil
}

// loadOrBare loads the module. Without --module it returns a bare module, which has only the application id and the brokers.
func (m *moduleFlags) loadOrBare(p *program) (*module.Module, error) {
	switch {
	case len(m.paths) > 0:
		return m.load(p)
	case m.applicationID == "" || len(m.brokers) == 0:
		return nil, usagef("no application: give --module FILE, or --application-id and --brokers for a Go program")
	}
	p.chosen, p.bare = m.chosen(), true
	return module.Bare(m.applicationID, m.brokers)
}

// clusterAlone is a target on a cluster without a module.
func (m *moduleFlags) clusterAlone() (c kafkaCluster, err error) {
	if len(m.brokers) == 0 {
		return c, usagef("no brokers: give --brokers or --module")
	}
	c.brokers = m.brokers
	if m.commandConfig != "" {
		if c.properties, err = module.ReadProperties(m.commandConfig); err != nil {
			return c, asUsage(err)
		}
	}
	return c, nil
}

// cluster is the kafkaCluster of a module that load or application has given.
func (m *moduleFlags) cluster(mod *module.Module) (kafkaCluster, error) {
	switch {
	case mod.Bare:
		return m.clusterAlone()
	case m.commandConfig != "":
		return kafkaCluster{}, usagef("--command-config cannot be used with a module: write the client settings under properties in the module")
	}
	return kafkaCluster{brokers: mod.Brokers, module: mod}, nil
}

func (m *moduleFlags) options(p *program) module.Options {
	return module.Options{
		Strict: m.strict, Lenient: m.lenient, Getenv: p.lookupEnv, ApplicationID: m.applicationID, Brokers: m.brokers,
		OneCluster: m.oneCluster, Check: kafka.Check, Reader: wording.User,
	}
}

// topicsValue is a repeatable flag NAME or NAME:PARTITIONS.
type topicsValue struct{ list []broker.Topic }

// String implements pflag.Value.
func (t *topicsValue) String() string {
	var list []string
	for _, topic := range t.list {
		list = append(list, fmt.Sprintf("%s:%d", topic.Name, topic.Partitions))
	}
	return strings.Join(list, ",")
}

// Type implements pflag.Value.
func (t *topicsValue) Type() string { return topicsType }

const topicsType = "NAME[:PARTITIONS]"

// Set implements pflag.Value.
func (t *topicsValue) Set(s string) error {
	topic, err := parseTopic(s)
	if err != nil {
		return err
	}
	t.list = append(t.list, topic)
	return nil
}

// Append implements pflag.SliceValue.
func (t *topicsValue) Append(s string) error { return t.Set(s) }

// Replace implements pflag.SliceValue.
func (t *topicsValue) Replace(list []string) error {
	t.list = nil
	for _, s := range list {
		if err := t.Set(s); err != nil {
			return err
		}
	}
	return nil
}

// GetSlice implements pflag.SliceValue.
func (t *topicsValue) GetSlice() []string { return strings.Split(t.String(), ",") }

// topicPartitions is for a topic given without a count.
const topicPartitions = 4

func parseTopic(s string) (broker.Topic, error) {
	name, count, found := strings.Cut(s, ":")
	if err := module.CheckTopic(name); name != "" && err != nil {
		return broker.Topic{}, err
	}
	if !found && name != "" {
		return broker.Topic{Name: name, Partitions: topicPartitions}, nil
	}
	n, err := strconv.ParseInt(count, 10, 32)
	if err != nil || n < 1 || name == "" {
		return broker.Topic{}, errors.New("want NAME or NAME:PARTITIONS, like names:4")
	}
	return broker.Topic{Name: name, Partitions: int32(n)}, nil
}

// outputFlag is --output text|json.
type outputFlag struct{ format string }

func (o *outputFlag) add(flags *pflag.FlagSet) {
	flags.StringVarP(&o.format, "output", "o", "text", "text or json")
}

func (o *outputFlag) json() (bool, error) {
	switch o.format {
	case "text":
		return false, nil
	case "json":
		return true, nil
	}
	return false, usagef("--output %q: want text or json", o.format)
}

// lateOutputFlag is --output for a command that had none at first. STATEFUN_OUTPUT may be set for others, so only the flag counts.
type lateOutputFlag struct {
	outputFlag
	isFlag bool
}

// given looks for the flag when the arguments are checked, which is before the environment is read.
func (o *lateOutputFlag) given(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		o.isFlag = cmd.Flags().Changed("output")
		return check(cmd, args)
	}
}

func (o *lateOutputFlag) json() (bool, error) {
	if !o.isFlag {
		return false, nil
	}
	return o.outputFlag.json()
}
