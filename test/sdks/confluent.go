package sdks

import "context"

// ConfluentClient is an interpreter that has Confluent's client for Kafka, with its serializers for the three formats of schema registries.
func ConfluentClient(ctx context.Context) (interpreter string, err error) {
	packages := []string{"confluent-kafka[avro,protobuf,json]==2.16.2", "fastavro==1.14.0", "protobuf==7.37.1", "jsonschema==4.26.0"}
	err = withInstaller(ctx, "", func(i *installer) error {
		if err := need("python3", "runs Confluent's client (3.11 or later, with venv and pip)"); err != nil {
			return err
		}
		interpreter, err = i.environment("python3", packages, "confluent-kafka")
		return err
	})
	return interpreter, err
}
