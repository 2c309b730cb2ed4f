package main

import (
	"github.com/spf13/cobra"
)

// The groups of commands in the help.
const (
	groupRun    = "run"
	groupLook   = "look"
	groupChange = "change"
)

// addAdminCommands adds the commands that look into a running application, and those that change it. The help lists them apart.
func addAdminCommands(root *cobra.Command, p *program) {
	root.AddGroup(&cobra.Group{ID: groupRun, Title: "Run an application, and set it up:"}, &cobra.Group{ID: groupLook, Title: "Inspect a running application:"},
		&cobra.Group{ID: groupChange, Title: "Change a running application:"})
	root.SetHelpCommandGroupID(groupRun)
	root.SetCompletionCommandGroupID(groupRun)
	add := func(group string, commands ...*cobra.Command) {
		for _, cmd := range commands {
			cmd.GroupID = group
			root.AddCommand(cmd)
		}
	}
	for _, cmd := range root.Commands() {
		cmd.GroupID = groupRun
	}
	add(groupLook, newStatus(p), newFunctions(p), newAddresses(p), newAddress(p), newCalls(p), newDeadLetters(p), newBacklog(p), newWorkers(p),
		newPartitions(p), newEvents(p), newAudit(p))
	add(groupChange, newState(p), newTimers(p), newRequests(p))
	for i := range addressChanges {
		add(groupChange, addressChanges[i].command(p))
	}
	for i := range deadLetterChanges {
		add(groupChange, deadLetterChanges[i].command(p))
	}
	add(groupChange, newOperations(p), newReload(p))
}

// exitCodeHelp is a part of the help of all these commands.
const exitCodeHelp = `

Exit codes: 0 success; 1 failure; 2 wrong usage, or an impossible change; 3 no answer, or not now: try again; 4 not allowed; 5 does not
exist; 6 conflict, such as a running call or a state that has changed; 7 incomplete: some changes failed, or a worker did not answer;
8 unknown whether the change was made.`
