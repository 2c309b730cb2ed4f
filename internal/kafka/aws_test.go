package kafka

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// A guard is a broker that takes whoever its test lets in.
type guard struct {
	*kfake.Cluster

	mu   sync.Mutex
	seen string // who logged in last
}

// newGuard starts a broker for one mechanism. Who says whose log-in the bytes are, empty if they are refused.
func newGuard(t *testing.T, mechanism string, who func(first []byte) string) *guard {
	t.Helper()
	g := &guard{Cluster: kfake.MustCluster(kfake.NumBrokers(1))}
	t.Cleanup(g.Close)
	g.ControlKey(int16(kmsg.SASLHandshake), func(r kmsg.Request) (kmsg.Response, error, bool) {
		g.KeepControl()
		answer := r.ResponseKind().(*kmsg.SASLHandshakeResponse)
		answer.SupportedMechanisms = []string{mechanism}
		if r.(*kmsg.SASLHandshakeRequest).Mechanism != mechanism {
			answer.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		return answer, nil, true
	})
	g.ControlKey(int16(kmsg.SASLAuthenticate), func(r kmsg.Request) (kmsg.Response, error, bool) {
		g.KeepControl()
		answer := r.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		name := who(r.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
		if name == "" {
			answer.ErrorCode, answer.ErrorMessage = kerr.SaslAuthenticationFailed.Code, kmsg.StringPtr("Access denied")
			return answer, nil, true
		}
		if mechanism == mskIAM {
			answer.SASLAuthBytes = []byte(`{"version": "2020_10_22"}`)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.seen = name
		return answer, nil, true
	})
	return g
}

func (g *guard) last() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.seen
}

// signer checks a log-in of AWS_MSK_IAM with Amazon's own signer, and returns the access key.
func signer(t *testing.T) func([]byte) string {
	return func(first []byte) string {
		said := map[string]string{}
		if err := json.Unmarshal(first, &said); err != nil {
			t.Errorf("the log-in is not JSON: %v", err)
			return ""
		}
		id, scope, _ := strings.Cut(said["x-amz-credential"], "/20")
		at, err := time.Parse("20060102T150405Z", said["x-amz-date"])
		if err != nil || !strings.HasSuffix(scope, "/eu-central-1/kafka-cluster/aws4_request") || said["version"] != "2020_10_22" {
			t.Errorf("the log-in has scope %s, version %s, %v", scope, said["version"], err)
		}
		request, err := http.NewRequest(http.MethodGet, "https://"+said["host"]+"/?Action="+said["action"]+"&X-Amz-Expires="+said["x-amz-expires"], http.NoBody)
		if err != nil {
			t.Error(err)
			return ""
		}
		keys := aws.Credentials{AccessKeyID: id, SecretAccessKey: secretOf(id), SessionToken: said["x-amz-security-token"]}
		const nothing = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
		signed, _, err := v4.NewSigner().PresignHTTP(t.Context(), keys, request, nothing, "kafka-cluster", "eu-central-1", at)
		if err != nil || !strings.HasSuffix(signed, "X-Amz-Signature="+said["x-amz-signature"]) {
			return ""
		}
		return id
	}
}

// write puts a file into a folder of the test.
func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func profile(name, id string) string {
	return "[" + name + "]\naws_access_key_id = " + id + "\naws_secret_access_key = " + secretOf(id) + "\n"
}

func mskSettings(t *testing.T, g *guard, options string) Settings {
	t.Helper()
	s, err := NewSettings(g.ListenAddrs(), props("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "AWS_MSK_IAM",
		"sasl.jaas.config", "software.amazon.msk.auth.iam.IAMLoginModule required "+options+";",
		"sasl.client.callback.handler.class", "software.amazon.msk.auth.iam.IAMClientCallbackHandler"))
	if err != nil || len(s.Warnings()) > 0 {
		t.Fatalf("%v, warnings %q", err, s.Warnings())
	}
	return s
}

func pingBy(t *testing.T, s Settings) error {
	t.Helper()
	client, err := s.Open(oneAttempt...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(t.Context())
}

func TestAmazonsBrokersTakeCredentialsOfAllSources(t *testing.T) {
	g := newGuard(t, mskIAM, signer(t))
	for name, c := range map[string]struct {
		options     string
		environment map[string]string
		machine     bool
		want, from  string
	}{
		"environment": {environment: map[string]string{"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": secretOf("ENV")}, want: "ENV", from: "the keys in the environment"},
		"profile": {options: `awsProfileName="shop"`, environment: map[string]string{"AWS_SHARED_CREDENTIALS_FILE": write(t, profile("default", "NO")+profile("shop", "SHOP"))},
			want: "SHOP", from: "the keys of a profile"},
		"profile with a role": {options: `awsProfileName="shop"`, environment: map[string]string{"AWS_SHARED_CREDENTIALS_FILE": write(t, profile("base", "BASE")),
			"AWS_CONFIG_FILE": write(t, "[profile shop]\nrole_arn = arn:shop\nsource_profile = base\nrole_session_name = w\n")}, want: "ROLE+arn:shop+w+", from: "an assumed role"},
		"role": {options: `awsRoleArn="arn:shop" awsRoleSessionName="worker" awsRoleExternalId="x" awsStsRegion="eu-west-1"`,
			environment: map[string]string{"AWS_ACCESS_KEY_ID": "ENV", "AWS_SECRET_ACCESS_KEY": "s"}, want: "ROLE+arn:shop+worker+x", from: "an assumed role"},
		"role with keys": {options: `awsRoleArn="arn:shop" awsRoleSessionName="w" awsRoleAccessKeyId="a" awsRoleSecretAccessKey="b"`, want: "ROLE+arn:shop+w+", from: "an assumed role"},
		"role without a session name": {options: `awsRoleArn="arn:shop" awsRoleAccessKeyId="a" awsRoleSecretAccessKey="b" awsShouldUseFips="false"`,
			want: "ROLE+arn:shop+aws-msk-iam-auth+", from: "an assumed role"},
		"profile without a session name": {options: `awsProfileName="shop"`, environment: map[string]string{"AWS_SHARED_CREDENTIALS_FILE": write(t, profile("base", "BASE")),
			"AWS_CONFIG_FILE": write(t, "[profile shop]\nrole_arn = arn:shop\nsource_profile = base\n")}, want: "ROLE+arn:shop+aws-msk-iam-auth+", from: "an assumed role"},
		"EKS pod identity": {environment: map[string]string{"AWS_CONTAINER_CREDENTIALS_FULL_URI": clouds.URL + "/pod", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": write(t, "pod-token")},
			want: "POD", from: "the role of the pod or container"},
		"web identity":  {environment: map[string]string{"AWS_ROLE_ARN": "arn:shop", "AWS_WEB_IDENTITY_TOKEN_FILE": write(t, "jwt")}, want: "WEB+jwt+aws-msk-iam-auth", from: "the role of the pod's web identity"},
		"instance role": {machine: true, want: "MACHINE", from: "the role of the machine"},
	} {
		t.Run(name, func(t *testing.T) {
			for name, value := range c.environment {
				t.Setenv(name, value)
			}
			s := mskSettings(t, g, c.options)
			w := s.login.now.Load()
			if c.machine { // which the environment forbids to all other tests
				w.Mechanism.(*awsLogin).load = []func(*config.LoadOptions) error{config.WithEC2IMDSClientEnableState(imds.ClientEnabled), config.WithEC2IMDSEndpoint(clouds.URL)}
			}
			if err := pingBy(t, s); err != nil {
				t.Fatal(err)
			}
			if g.last() != c.want || w.source() != c.from {
				t.Errorf("%s logged in with %s, want %s with %s", g.last(), w.source(), c.want, c.from)
			}
		})
	}
}

func TestARefusedIdentityOfAmazonIsNamed(t *testing.T) {
	g := newGuard(t, mskIAM, signer(t))
	s := mskSettings(t, g, "")
	what, advice := s.Refusal(pingBy(t, s))
	if !strings.Contains(what, "nothing to log in with by AWS_MSK_IAM: find credentials of AWS: ") || !strings.Contains(advice, "set awsProfileName or awsRoleArn") {
		t.Errorf("without credentials: %s: %s", what, advice)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "ENV")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
	what, advice = s.Refusal(pingBy(t, s))
	got := what + ": " + advice
	for _, want := range []string{"reject authentication by AWS_MSK_IAM with the keys in the environment", "Access denied", "check that this identity may kafka-cluster:Connect"} {
		if !strings.Contains(got, want) {
			t.Errorf("%q does not say %q", got, want)
		}
	}
	if strings.Contains(got, "hush") {
		t.Errorf("a secret is shown: %s", got)
	}
}

// The keys of the profile were changed while a client is open.
func TestNewKeysOfAmazonAreReadOnceTheOldOnesAreRefused(t *testing.T) {
	path := write(t, profile("default", "OLD"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", path)
	check := signer(t)
	var mu sync.Mutex
	valid := "OLD"
	g := newGuard(t, mskIAM, func(first []byte) string {
		mu.Lock()
		defer mu.Unlock()
		if id := check(first); id == valid {
			return id
		}
		return ""
	})
	s := mskSettings(t, g, "")
	if err := pingBy(t, s); err != nil {
		t.Fatal(err)
	}
	mu.Lock()
	valid = "NEW"
	mu.Unlock()
	if err := os.WriteFile(path, []byte(profile("default", "NEW")), 0o600); err != nil {
		t.Fatal(err)
	}
	if pingBy(t, s) == nil {
		t.Error("the old keys are taken")
	}
	wait.Until(t, "a log-in with the new keys", func() bool { return pingBy(t, s) == nil })
}

func TestTheRegionIsInTheNameOfABroker(t *testing.T) {
	for host, want := range map[string]string{
		"b-1.shop.x1y2z3.c2.kafka.eu-central-1.amazonaws.com:9098":   "eu-central-1",
		"boot-x1y2.c3.kafka-serverless.us-east-1.amazonaws.com:9098": "us-east-1",
		"b-1.kafka.x1y2z3.c2.kafka.us-gov-west-1.amazonaws.com":      "us-gov-west-1",
		"b-1.us-west-2.x1.c2.kafka.cn-northwest-1.amazonaws.com.cn":  "cn-northwest-1",
		"broker1.ap-southeast-2.shop.example":                        "ap-southeast-2",
		"b-1.kafka.shop.example":                                     "",
		"127.0.0.1:9098":                                             "", "kafka:9098": "", "broker.kafka": "",
	} {
		if got := regionOf(host); got != want {
			t.Errorf("%s is in %q, want %q", host, got, want)
		}
	}
}
