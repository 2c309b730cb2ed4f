// Package wording keeps programs building that name types of package module by this import path.
//
// Deprecated: Package module has the same types and constants under the same names.
package wording

import "github.com/statefun-kafka/statefun-kafka/internal/wording"

type (
	// Reader is module.Reader.
	Reader = wording.Reader
	// Setting is module.Setting.
	Setting = wording.Setting
)

// These constants are the same as those of package module.
const (
	User       = wording.User
	Programmer = wording.Programmer
)

// These are the settings that the worker's errors ask for.
var (
	Brokers           = wording.Brokers
	Cluster           = wording.Cluster
	ApplicationID     = wording.ApplicationID
	StateDir          = wording.StateDir
	WorkerID          = wording.WorkerID
	AdminAddr         = wording.AdminAddr
	AdminTokens       = wording.AdminTokens
	AdminTLSCert      = wording.AdminTLSCert
	AdminTLSKey       = wording.AdminTLSKey
	AdminClientCA     = wording.AdminClientCA
	AdminAdvertise    = wording.AdminAdvertise
	AcceptOffsetReset = wording.AcceptOffsetReset
	Partitions        = wording.Partitions
	CreateTopics      = wording.CreateTopics
)
