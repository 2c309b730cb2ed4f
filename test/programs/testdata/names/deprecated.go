package main

import (
	"github.com/statefun-kafka/statefun-kafka/module"
	"github.com/statefun-kafka/statefun-kafka/protocol"
	"github.com/statefun-kafka/statefun-kafka/wording"
)

// Only the deprecated packages have these parsers and settings.
var (
	_ func([]byte) (protocol.Answer, error)  = protocol.ParseAnswer
	_ func([]byte) (protocol.Address, error) = protocol.ParseAddress

	_ = module.Options{}.Reader.Name(wording.Brokers)
	_ = []wording.Setting{
		wording.Cluster, wording.ApplicationID, wording.StateDir, wording.WorkerID, wording.AdminAddr, wording.AdminTokens, wording.AdminTLSCert,
		wording.AdminTLSKey, wording.AdminClientCA, wording.AdminAdvertise, wording.AcceptOffsetReset, wording.Partitions, wording.CreateTopics,
	}
)
