package main

import (
	"regexp"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/wording"
)

// The packages that advise a command do not know with which flags this one was started. So the command line completes their
// texts: a command that it prints works when it is pasted into the same shell.

// advised matches the commands that need to be told the application, with the flag behind them.
var advised = regexp.MustCompile(`statefun-kafka (topics|rescale|doctor)\b( --(module|application-id))?`)

// say words an error for whoever started this command.
func (p *program) say(err error) string {
	if !p.bare { // the author of a Go program has its options, and flags here
		err = wording.ForCommand(err)
	}
	return p.advice(tell(err))
}

// advice gives the commands in a text the flags that chose the application here.
func (p *program) advice(text string) string {
	if p.chosen == "" {
		return text
	}
	return advised.ReplaceAllStringFunc(text, func(command string) string {
		if strings.Contains(command, " --") {
			return command
		}
		return command + " " + p.chosen
	})
}

// chosen are the flags that choose the same application in another command.
func (m *moduleFlags) chosen() string {
	var list []string
	add := func(flag, value string) { list = append(list, flag, wording.ShellWord(value)) }
	for _, path := range m.paths {
		add("--module", path)
	}
	if m.applicationID != "" {
		add("--application-id", m.applicationID)
	}
	if len(m.brokers) > 0 && !m.oneCluster { // the broker of dev ends with it
		add("--"+brokersFlag, strings.Join(m.brokers, ","))
	}
	if m.commandConfig != "" {
		add("--command-config", m.commandConfig)
	}
	if m.lenient {
		list = append(list, "--lenient")
	}
	return strings.Join(list, " ")
}
