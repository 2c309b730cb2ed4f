package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/statefun-kafka/statefun-kafka/module"
)

// mskIAM is the mechanism of Amazon MSK that takes the identities of AWS.
const mskIAM = "AWS_MSK_IAM"

// awsOptions are the options of Amazon's IAMLoginModule. The last ones are about its log and its retries, and have no effect.
var awsOptions = []string{
	"awsProfileName", "awsRoleArn", "awsRoleSessionName", "awsRoleExternalId", "awsStsRegion",
	"awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken",
	"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", "awsAddDefaultProviders",
}

// awsSources says in words what the library calls the sources of credentials.
var awsSources = map[string]string{
	"EnvConfigCredentials":        "the keys in the environment",
	"SharedConfigCredentials":     "the keys of a profile",
	"AssumeRoleProvider":          "an assumed role",
	"WebIdentityCredentials":      "the role of the pod's web identity",
	"CredentialsEndpointProvider": "the role of the pod or container",
	"EC2RoleProvider":             "the role of the machine",
	"SSOProvider":                 "a profile with single sign-on",
	"ProcessProvider":             "the credential_process of a profile",
	"StaticCredentials":           "the keys of sasl.jaas.config",
}

// awsLogin logs in by AWS_MSK_IAM. Credentials are found by Amazon's library, which also renews them before they end.
type awsLogin struct {
	options map[string]string
	load    []func(*config.LoadOptions) error // tests name their mocks

	mu     sync.Mutex
	found  aws.CredentialsProvider // nil: files and environment are read at the next login
	source string                  // of the last credentials; empty: there were none yet
}

// aws is the mechanism AWS_MSK_IAM.
func (d *draft) aws(at module.Property, l login) *way {
	for name := range l.options {
		if !slices.Contains(awsOptions, name) {
			d.problem(at, fmt.Sprintf("property sasl.jaas.config: %s has no option %q", l.module, name), "use "+strings.Join(awsOptions[:8], ", "))
		}
	}
	if (l.options["awsRoleAccessKeyId"] == "") != (l.options["awsRoleSecretAccessKey"] == "") {
		d.problem(at, "property sasl.jaas.config: only one of awsRoleAccessKeyId and awsRoleSecretAccessKey is given", "give both or none")
	}
	a := &awsLogin{options: l.options}
	return &way{Mechanism: a, forget: a.forget, source: a.from,
		advice: "check that this identity may kafka-cluster:Connect, that the cluster has IAM turned on at this port, and the clock",
		missing: "set awsProfileName or awsRoleArn in sasl.jaas.config, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, " +
			"or give the pod or machine a role"}
}

// Name is sasl.Mechanism's.
func (a *awsLogin) Name() string { return mskIAM }

// Authenticate is sasl.Mechanism's.
func (a *awsLogin) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
	defer cancel()
	return msk.ManagedStreamingIAM(func(ctx context.Context) (msk.Auth, error) {
		keys, err := a.keys(ctx, host)
		if err != nil {
			return msk.Auth{}, fmt.Errorf("find credentials of AWS: %w", err)
		}
		return msk.Auth{AccessKey: keys.AccessKeyID, SecretKey: keys.SecretAccessKey, SessionToken: keys.SessionToken}, nil
	}).Authenticate(ctx, host)
}

func (a *awsLogin) keys(ctx context.Context, host string) (aws.Credentials, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.found == nil {
		found, err := a.look(ctx, host)
		if err != nil {
			return aws.Credentials{}, err
		}
		a.found = found
	}
	keys, err := a.found.Retrieve(ctx)
	if err != nil {
		a.found = nil // what was wrong may be corrected in a file
		return aws.Credentials{}, err
	}
	a.source, _, _ = strings.Cut(keys.Source, ":")
	return keys, nil
}

// look finds out where the credentials are. Without another region, a role is asked for in that of the brokers.
func (a *awsLogin) look(ctx context.Context, host string) (aws.CredentialsProvider, error) {
	load := []func(*config.LoadOptions) error{config.WithDefaultRegion(regionOf(host))}
	if region := a.options["awsStsRegion"]; region != "" {
		load = append(load, config.WithRegion(region))
	}
	if profile := a.options["awsProfileName"]; profile != "" {
		load = append(load, config.WithSharedConfigProfile(profile))
	}
	if id := a.options["awsRoleAccessKeyId"]; id != "" {
		load = append(load, config.WithCredentialsProvider(
			credentials.NewStaticCredentialsProvider(id, a.options["awsRoleSecretAccessKey"], a.options["awsRoleSessionToken"])))
	}
	found, err := config.LoadDefaultConfig(ctx, append(load, a.load...)...)
	if err != nil {
		return nil, err
	}
	role := a.options["awsRoleArn"]
	if role == "" {
		return found.Credentials, nil
	}
	return aws.NewCredentialsCache(stscreds.NewAssumeRoleProvider(sts.NewFromConfig(found), role, func(o *stscreds.AssumeRoleOptions) {
		if name := a.options["awsRoleSessionName"]; name != "" {
			o.RoleSessionName = name
		}
		if id := a.options["awsRoleExternalId"]; id != "" {
			o.ExternalID = &id
		}
	})), nil
}

// regionOf reads the region from the name of a broker of MSK, as in b-1.shop.x1y2z3.c2.kafka.eu-central-1.amazonaws.com; empty: there is none.
func regionOf(host string) string {
	labels := strings.Split(host, ".")
	for i, label := range labels[:len(labels)-1] {
		if label == "kafka" || label == "kafka-serverless" {
			return labels[i+1]
		}
	}
	return ""
}

// forget lets the next login read files and environment again, and fetch new keys.
func (a *awsLogin) forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.found = nil
}

func (a *awsLogin) from() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if words := awsSources[a.source]; words != "" {
		return words
	}
	return "credentials of AWS"
}
