package topics

import "time"

// auditRetention is how long the records of changes are kept.
const auditRetention = 365 * 24 * time.Hour

// AuditName is the name of the topic that tells who changed what. It is not APPLICATION-audit: that may well be a topic of the
// user's own.
func AuditName(applicationID string) string { return applicationID + "-admin-audit" }

// Audit is the topic that tells who changed what, as it is created. Workers need it for the first change that an operator makes, and not
// to start.
func Audit(applicationID string) Topic {
	return Topic{Name: AuditName(applicationID), Role: RoleAudit, Partitions: 1, Replication: brokerDefault, Configs: map[string]string{
		cleanupPolicy: "delete", retentionMs: milliseconds(auditRetention),
	}}
}
