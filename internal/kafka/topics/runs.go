package topics

import (
	"cmp"
	"slices"
)

// RunsName is the name of the topic with a record for each run of a workflow that has ended. All generations share it.
func RunsName(applicationID string) string { return applicationID + "-runs" }

// Runs is that topic as it is created. It has as many copies as the changelog, because it is in the same transactions.
func (p *Plan) Runs() Topic {
	changelog, _ := p.Topic(RoleChangelog)
	return Topic{
		Name: RunsName(p.ApplicationID), Role: RoleRuns, Partitions: 1, Replication: cmp.Or(changelog.Replication, brokerDefault),
		Configs: map[string]string{cleanupPolicy: "delete", retentionMs: milliseconds(runsRetention)},
	}
}

// RunsNameTaken reports whether the application has a topic of that name for another purpose, such as an ingress.
func (p *Plan) RunsNameTaken() bool {
	return slices.ContainsFunc(p.Topics, func(t Topic) bool { return t.Name == RunsName(p.ApplicationID) && t.Role != RoleRuns })
}
