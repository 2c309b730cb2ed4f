package main

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/cli/commands"
	"github.com/statefun-kafka/statefun-kafka/internal/kafka/broker"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/values"
	"github.com/statefun-kafka/statefun-kafka/test/harness/clitest"
	"github.com/statefun-kafka/statefun-kafka/test/harness/virtual"
)

func TestWrongUsageEndsWithTwoAndPointsToTheHelp(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name string
		args []string
		want string
	}{
		{"unknown command", []string{"sent"}, `unknown command "sent": did you mean "send"?`},
		{"unknown command nothing is like", []string{"xyz"}, `unknown command "xyz"`},
		{"help for an unknown command", []string{"help", "sent"}, `unknown command "sent": did you mean "send"?`},
		{"module in place of a command", []string{"module.yaml"}, "statefun-kafka run --module module.yaml"},
		{"module without its flag", []string{"run", "module.yaml"}, "run takes no arguments: give the module with --module module.yaml"},
		{"module among records", []string{"send", "module.yaml"}, "a module is given with --module module.yaml"},
		{"unknown flag", []string{"tail", "--tpoic", "x"}, "unknown flag: --tpoic: did you mean --topic?"},
		{"command as a flag", []string{"--validate"}, "did you mean the command, statefun-kafka validate?"},
		{"flag of a group of the log", []string{"run", "--log-leve", "x"}, "did you mean --log-level?"},
		{"long flag with one dash", []string{"run", "-module", "module.yaml"}, "-module: long flags have two dashes: --module"},
		{"flag of the wrong type", []string{"tail", "--max", "many"}, `--max "many": want a whole number`},
		{"time without a unit", []string{"topics", "--timeout", "5"}, `--timeout "5": want a time like 30s`},
		{"no time at all", []string{"topics", "--timeout", "0"}, "--timeout 0s: want a time like 30s"},
		{"negative number", []string{"tail", "--max", "-1"}, "--max -1: want 0 or more"},
		{"switch that is neither on nor off", []string{"doctor", "--strict=maybe"}, `--strict "maybe": want true or false`},
		{"address without a port", []string{"run", "--admin-addr", "9090"}, `--admin-addr "9090": want HOST:PORT`},
		{"address with a port too high", []string{"broker", "--addr", "127.0.0.1:99999"}, "want HOST:PORT"},
		{"broker that is a URL", []string{"tail", "--brokers", "http://kafka:9092"}, `--brokers: "http://kafka:9092" is not the address of a broker: write HOST:PORT`},
		{"no release of Kafka", []string{"broker", "--kafka-version", "99"}, "want a release of Kafka, like 3.9"},
		{"no broker", []string{"tail", "--brokers", ""}, "--brokers is empty: want HOST:PORT"},
		{"argument too many", []string{"version", "x"}, `version takes no arguments, but it got "x"`},
		{"log level", []string{"version", "--log-level", "loud"}, `--log-level "loud": want debug, info, warn or error`},
		{"log format", []string{"version", "--log-format", "xml"}, `--log-format "xml": want text, json or auto`},
		{"output format", []string{"tail", "--output", "xml"}, `--output "xml": want text or json`},
		{"no module to validate", []string{"validate"}, "name a file or a folder"},
		{"no module", []string{"topics"}, "give --module FILE"},
		{"nowhere to send", []string{"send", "a=1"}, "give --module, or --brokers and --topic"},
		{"ingress without its module", []string{"send", "--ingress", "a/b", "a=1"}, "--ingress needs a module"},
		{"nothing to read", []string{"tail"}, "give --topic, and --module or --brokers"},
		{"nowhere to read from", []string{"tail", "--topic", "x"}, "no brokers: give --brokers or --module"},
		{"topic without a count", []string{"broker", "--topic", "names:"}, "names:4"},
		{"topic without a name", []string{"broker", "--topic", ":4"}, "names:4"},
		{"no topic", []string{"broker", "--topic", ""}, "names:4"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			stdout, stderr := clitest.Run(t, clitest.ExitUsage, tt.args)
			if stdout != "" {
				t.Errorf("it prints, before it says what is wrong: %q", stdout)
			}
			clitest.Has(t, stderr, tt.want, "see 'statefun-kafka", "--help'")
		})
	}
}

func TestOnlyAPythonProgramIsNotTakenForAModule(t *testing.T) {
	t.Parallel()
	program, other := clitest.WriteText(t, "greeter.py", ""), clitest.WriteText(t, "greeter.conf", "")
	for _, args := range [][]string{{program}, {"run", program}, {"dev", program}, {"run", program + ":app"}} {
		_, stderr := clitest.Run(t, clitest.ExitUsage, args)
		clitest.Has(t, stderr, "statefun-kafka dev "+program, "serve")
	}
	if _, stderr := clitest.Run(t, clitest.ExitUsage, []string{"send", program}); strings.Contains(stderr, "--module") {
		t.Error(stderr)
	}
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"run", other})
	clitest.Has(t, stderr, "--module "+other)
}

func TestHelpOfEveryCommandHasExamples(t *testing.T) {
	t.Parallel()
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"--help"})
	for _, name := range []string{"broker", "validate", "topics", "send", "tail", "version"} {
		clitest.Has(t, out, "\n  "+name+" ")
		help, _ := clitest.Run(t, clitest.ExitOK, []string{name, "--help"})
		clitest.Has(t, help, "Examples:", "statefun-kafka "+name)
	}
}

func TestEnvironmentStandsForFlagsAndFlagsBeatIt(t *testing.T) {
	virtual.Test(t, testEnvironmentStandsForFlagsAndFlagsBeatIt)
}

func testEnvironmentStandsForFlagsAndFlagsBeatIt(t *testing.T) {
	addr := clitest.StartBroker(t, broker.Topic{Name: "names", Partitions: 1}, broker.Topic{Name: "other", Partitions: 1})
	env := clitest.WithEnv("STATEFUN_BROKERS", "127.0.0.1:1,"+addr, "STATEFUN_TOPIC", "names", "STATEFUN_TYPE", values.Int)
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"send", "ada=7"}, env)
	clitest.Has(t, out, "sent 1 record to topic names")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"send", "ada=7", "--topic", "other"}, env)
	clitest.Has(t, out, "sent 1 record to topic other")
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"tail", "--from-start", "--max", "1"}, env)
	if out != "ada=7\n" {
		t.Errorf("read %q", out)
	}
}

func TestEnvironmentVariableThatDoesNotParseIsNamed(t *testing.T) {
	t.Parallel()
	_, stderr := clitest.Run(t, clitest.ExitUsage, []string{"tail"}, clitest.WithEnv("STATEFUN_MAX", "many"))
	clitest.Has(t, stderr, `environment variable STATEFUN_MAX="many": want a whole number`)
}

func TestVersionNamesTheProgramAndThePlatform(t *testing.T) {
	t.Parallel()
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"version"})
	if !regexp.MustCompile(`^statefun-kafka \S.* \(go1\S*, \w+/\w+\)\n$`).MatchString(out) {
		t.Fatalf("printed %q", out)
	}
}

func TestLogIsJSONUnlessOnATerminal(t *testing.T) {
	virtual.Test(t, testLogIsJSONUnlessOnATerminal)
}

func testLogIsJSONUnlessOnATerminal(t *testing.T) {
	for format, want := range map[string]string{"auto": `"broker":"127.0.0.1:`, "json": `"broker":"127.0.0.1:`, "text": "broker=127.0.0.1:"} {
		c := clitest.Start(t, []string{"broker", "--addr", "127.0.0.1:0", "--log-format", format})
		c.Err.Await(t, regexp.QuoteMeta(want))
		c.Stop()
		if code := c.Wait(t); code != clitest.ExitOK {
			t.Fatalf("ended with %d", code)
		}
	}
}

func TestInvalidModuleEndsEveryCommandWithTwo(t *testing.T) {
	t.Parallel()
	path := clitest.WriteModule(t, strings.Replace(clitest.Greeter, "topics:", "topicz:", 1), "127.0.0.1:1")
	for _, args := range [][]string{{"topics"}, {"send", "a=b"}, {"tail", "--topic", "x"}} {
		_, stderr := clitest.Run(t, clitest.ExitUsage, append(args, "--module", path))
		clitest.Has(t, stderr, "the module is not valid", path+":13", `did you mean "topics"?`)
	}
}

// fullDisk takes no output.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestACommandFailsIfItsOutputCannotBeWritten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		app := clitest.ServeApplication(t, access.Config{})
		lines := [][]string{{"--help"}, {"--version"}, {"version"}, {"completion", "bash"}}
		for _, command := range []string{"status", "requests", "backlog", "functions", "workers", "partitions", "addresses", "dead-letters", "reload"} {
			lines = append(lines, []string{command, "--admin", app.URL}, []string{command, "--admin", app.URL, "--output", "json"})
		}
		for _, args := range lines {
			var said strings.Builder
			p := clitest.NewProgram()
			p.Out, p.Err = fullDisk{}, &said
			if code := p.Execute(t.Context(), commands.NewRoot(p), args); code != clitest.ExitFailure || !strings.Contains(said.String(), syscall.ENOSPC.Error()) {
				t.Errorf("%v exits with %d, and says %q", args, code, said.String())
			}
		}
	})
}

func TestTheHelpTellsOfEveryGroupOfCommands(t *testing.T) {
	t.Parallel()
	out, _ := clitest.Run(t, clitest.ExitOK, []string{"--help"})
	clitest.Has(t, out, "Run an application", "completion", "Inspect a running application", "status", "Change a running application", "retry")
	if strings.Contains(out, "Additional Commands") {
		t.Errorf("a command is in no group:\n%s", out)
	}
	out, _ = clitest.Run(t, clitest.ExitOK, []string{"status", "--help"})
	clitest.Has(t, out, "Exit codes: 0 success")
}
