package sdks

import "context"

// ConfluentClient is an interpreter that has Confluent's client for Kafka, with its serializers for the three formats of schema registries.
func ConfluentClient(ctx context.Context) (interpreter string, err error) {
	// The first names the folder, which is better without brackets.
	packages := []string{"fastavro==1.14.0", "confluent-kafka[avro,protobuf,json]==2.16.2", "protobuf==7.37.1", "jsonschema==4.26.0"}
	err = withInstaller(ctx, "", func(i *installer) error {
		interpreter, err = i.interpreterOf(oldestPython, packages)
		return err
	})
	return interpreter, err
}
