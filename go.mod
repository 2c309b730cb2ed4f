module github.com/statefun-kafka/statefun-kafka

go 1.26.0

require (
	cloud.google.com/go/compute/metadata v0.10.0 // the service account of a machine, for brokers of Google
	github.com/RaduBerinde/btreemap v0.0.0-20250419174037-3d62b7205d54 // ordered map: addresses that fail, listed page by page; uncommitted entries of maps
	github.com/apache/flink-statefun/statefun-sdk-go/v3 v3.3.0 // the official Go SDK: examples, benchmark function, differential tests of the protocol
	github.com/aws/aws-sdk-go-v2 v1.51.1 // finds credentials for Amazon MSK as all programs on AWS do
	github.com/aws/aws-sdk-go-v2/config v1.34.2
	github.com/aws/aws-sdk-go-v2/credentials v1.22.2
	github.com/aws/aws-sdk-go-v2/feature/ec2/imds v1.20.16 // tests only: names the address of a mock
	github.com/aws/aws-sdk-go-v2/service/sts v1.57.2
	github.com/bufbuild/protocompile v0.14.1 // parses the schemas of topics in Protobuf, which registries give as text
	github.com/cockroachdb/pebble/v2 v2.1.7 // ordered store in pure Go; after a crash it holds a prefix of what was written, also without its write-ahead log
	github.com/danielgtaylor/huma/v2 v2.37.3 // derives the admin API's OpenAPI document from Go types, and checks requests against it
	github.com/goccy/go-yaml v1.19.2 // keeps the line and column of every node, which errors about module.yaml name
	github.com/parquet-go/parquet-go v0.33.0 // exports of states that other programs can read
	github.com/prometheus/client_golang v1.25.0 // the convention for metrics
	github.com/prometheus/client_model v0.6.3
	github.com/santhosh-tekuri/jsonschema/v6 v6.0.3 // checks what an egress writes against its JSON Schema, in all drafts
	github.com/spf13/cobra v1.10.2 // the convention for Go command lines
	github.com/spf13/pflag v1.0.10
	github.com/tidwall/gjson v1.21.0 // checks the JSON of records in half the time of the standard library
	github.com/twmb/avro v1.11.0 // tests only: a second implementation, with which they compare our own Avro
	github.com/twmb/franz-go v1.22.4 // the one Go client that has transactions and raw requests, and keeps up with Kafka's protocol
	github.com/twmb/franz-go/pkg/kadm v1.19.0
	github.com/twmb/franz-go/pkg/kfake v0.0.0-20260918054303-01f206a7e32c // Kafka in the process, for dev, broker and tests, with faults on demand. Pinned: its API is not stable
	github.com/twmb/franz-go/pkg/kmsg v1.15.2
	github.com/twmb/franz-go/pkg/sr v1.9.0 // tests only: a schema registry in the process, with faults on demand
	go.opentelemetry.io/proto/otlp v1.9.0 // tests only: decodes the traces that workers send
	golang.org/x/crypto v0.58.0 // BLAKE2, by which the call of a workflow names its sender
	golang.org/x/oauth2 v0.38.0 // finds Google's credentials
	golang.org/x/sync v0.24.0
	google.golang.org/protobuf v1.36.12 // protowire for the codec of package protocol; topics in Protobuf; generated messages in tests
	pgregory.net/rapid v1.3.0 // tests only: random tests against a model, which shrink what fails
	software.sslmate.com/src/go-pkcs12 v0.7.4 // PKCS #12 key stores as Java and openssl write them, also RC2 of Java 8; the standard library reads none
)

require (
	github.com/andybalholm/brotli v1.3.0 // indirect
	github.com/aws/aws-sdk-go-v2/internal/configsources v1.5.19 // indirect
	github.com/aws/aws-sdk-go-v2/internal/endpoints/v2 v2.8.19 // indirect
	github.com/aws/aws-sdk-go-v2/internal/v4a v1.5.19 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/accept-encoding v1.13.31 // indirect
	github.com/aws/aws-sdk-go-v2/service/internal/presigned-url v1.14.19 // indirect
	github.com/aws/aws-sdk-go-v2/service/signin v1.16.2 // indirect
	github.com/aws/aws-sdk-go-v2/service/sso v1.41.2 // indirect
	github.com/aws/aws-sdk-go-v2/service/ssooidc v1.46.2 // indirect
	github.com/aws/smithy-go v1.31.2 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/parquet-go/bitpack v1.1.1 // indirect
	github.com/parquet-go/jsonlite v1.5.7 // indirect
	github.com/tidwall/match v1.1.1 // indirect
	github.com/tidwall/pretty v1.3.0 // indirect
	github.com/twpayne/go-geom v1.6.1 // indirect
)

require (
	github.com/DataDog/zstd v1.5.7 // indirect
	github.com/RaduBerinde/axisds v0.1.0 // indirect
	github.com/beorn7/perks v1.0.1 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/cockroachdb/crlib v0.0.0-20241112164430-1264a2edc35b // indirect
	github.com/cockroachdb/errors v1.11.3 // indirect
	github.com/cockroachdb/logtags v0.0.0-20230118201751-21c54148d20b // indirect
	github.com/cockroachdb/redact v1.1.5 // indirect
	github.com/cockroachdb/swiss v0.0.0-20260820225851-333444432258 // indirect
	github.com/cockroachdb/tokenbucket v0.0.0-20230807174530-cc333fc44b06 // indirect
	github.com/getsentry/sentry-go v0.27.0 // indirect
	github.com/gogo/protobuf v1.3.2 // indirect
	github.com/golang/snappy v0.0.5-0.20231225225746-43d5d4cd4e0e // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/klauspost/compress v1.20.5 // tells how large a record is once it is compressed, as franz-go does it; reads compressed savepoints
	github.com/kr/pretty v0.3.1 // indirect
	github.com/kr/text v0.2.0 // indirect
	github.com/minio/minlz v1.0.1-0.20250507153514-87eb42fe8882 // indirect
	github.com/munnerz/goautoneg v0.0.0-20191010083416-a7dc8b61c822 // indirect
	github.com/pierrec/lz4/v4 v4.1.34 // indirect
	github.com/pkg/errors v0.9.1 // indirect
	github.com/prometheus/common v0.72.0 // indirect
	github.com/prometheus/procfs v0.22.0 // indirect
	github.com/rogpeppe/go-internal v1.14.1 // indirect
	golang.org/x/exp v0.0.0-20230626212559-97b1e661b5df // indirect
	golang.org/x/sys v0.49.0
	golang.org/x/text v0.43.0
)
