package kafka

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	msk "github.com/twmb/franz-go/pkg/sasl/aws"

	"github.com/statefun-kafka/statefun-kafka/test/harness/wait"
)

// amazonBy reads a login with keys of its own. The names of its brokers are only signed, and no name is looked up.
func amazonBy(t *testing.T, options string) *awsLogin {
	t.Helper()
	s, err := NewSettings([]string{"127.0.0.1:1"}, props("security.protocol", "SASL_SSL", "sasl.mechanism", mskIAM,
		"sasl.jaas.config", `x.IAMLoginModule required awsRoleAccessKeyId="KEY" awsRoleSecretAccessKey="b" awsRoleSessionToken="a+b/c d=" `+options+";"))
	if err != nil || len(s.Warnings()) > 0 {
		t.Fatalf("%v, warnings %q", err, s.Warnings())
	}
	a := s.login.now.Load().Mechanism.(*awsLogin)
	if a.lookUp != nil {
		a.lookUp = func(_ context.Context, name string) ([]string, error) {
			if region := map[string]string{"region.b1.shop.example": "us-east-2", "where.shop.example": `"ap-south-1"`}[name]; region != "" {
				return []string{region}, nil
			}
			return nil, errors.New("no such host")
		}
	}
	return a
}

func fieldsOf(first []byte, err error) (fields map[string]string) {
	if err != nil || json.Unmarshal(first, &fields) != nil {
		return map[string]string{}
	}
	return fields
}

// franz-go has a signer of its own, which is in use with Amazon's brokers. The two agree whenever they sign within one second.
func TestTheLoginOfAmazonIsThatOfFranzGo(t *testing.T) {
	const broker = "b-1.shop.x1.c2.kafka.us-east-1.amazonaws.com:9098"
	var ours, theirs []byte
	wait.Until(t, "two logins of the same second", func() bool {
		var errOurs, errTheirs error
		_, ours, errOurs = amazonBy(t, "").Authenticate(t.Context(), broker)
		other := msk.Auth{AccessKey: "KEY", SecretKey: "b", SessionToken: "a+b/c d=", UserAgent: "statefun-kafka"}
		_, theirs, errTheirs = other.AsManagedStreamingIAMMechanism().Authenticate(t.Context(), broker)
		return fieldsOf(ours, errOurs)["x-amz-date"] == fieldsOf(theirs, errTheirs)["x-amz-date"]
	})
	if len(ours) == 0 || string(ours) != string(theirs) {
		t.Errorf("got  %s\nwant %s", ours, theirs)
	}
}

func TestTheRegionOfABrokerIsFoundAsByAmazonsClient(t *testing.T) {
	const route53 = `awsMskRegionProvider="software.amazon.msk.auth.iam.internals.region.Route53RegionProvider`
	t.Setenv("AWS_CONFIG_FILE", write(t, "[profile shop]\nregion = sa-east-1\n"))
	for name, c := range map[string]struct{ host, options, environment, want string }{
		"in a name of our own":   {"b1.eu-west-3.shop.example", route53 + `"`, "eu-north-1", "/eu-west-3/"},
		"in the broker's record": {"b1.shop.example", route53 + `"`, "eu-north-1", "/us-east-2/"},
		"in a named record":      {"b1.shop.example", route53 + `?refresh.seconds=60;host=where.shop.example"`, "", "/ap-south-1/"},
		"in the environment":     {"b2.shop.example", route53 + `" awsStsRegion="us-west-2"`, "eu-north-1", "/eu-north-1/"},
		"in the profile":         {"b1.kafka.shop.example", `awsProfileName="shop"`, "", "/sa-east-1/"},
		"nowhere":                {"b2.shop.example", `awsStsRegion="us-west-2"`, "", "the name b2.shop.example has none: set AWS_REGION"},
		"in no record":           {"b2.shop.example", route53 + `"`, "", "no TXT record of region.b2.shop.example names one (no such host)"},
	} {
		t.Setenv("AWS_REGION", c.environment)
		_, first, err := amazonBy(t, c.options).Authenticate(t.Context(), c.host+":9098")
		got := fieldsOf(first, err)["x-amz-credential"]
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestRolesAreAssumedAtEndpointsOfFIPSIfAskedFor(t *testing.T) {
	for option, want := range map[string]bool{`awsShouldUseFips="true"`: true, "": false} {
		a, got := amazonBy(t, option), false
		a.load = append(a.load, func(o *config.LoadOptions) error {
			got = o.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled
			return nil
		})
		if _, err := a.look(t.Context(), "us-east-1"); err != nil || got != want {
			t.Errorf("with %q, FIPS is %v: %v", option, got, err)
		}
	}
}

func TestAmazonsBrokersTakeASignedRequestAsABearerToken(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "ENV")
	t.Setenv("AWS_SECRET_ACCESS_KEY", secretOf("ENV"))
	g := newGuard(t, "OAUTHBEARER", func(first []byte) string {
		_, token, _ := strings.Cut(strings.TrimRight(string(first), "\x01"), "Bearer ")
		text, _ := base64.RawURLEncoding.DecodeString(token)
		signed, err := url.Parse(string(text))
		if err != nil || signed.Host != "kafka.eu-central-1.amazonaws.com" || !signed.Query().Has("User-Agent") {
			return ""
		}
		fields := map[string]string{"version": "2020_10_22", "host": signed.Host}
		for name, values := range signed.Query() {
			fields[strings.ToLower(name)] = values[0]
		}
		text, _ = json.Marshal(fields)
		return signer(t)(text)
	})
	const class = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"
	s, err := NewSettings(g.ListenAddrs(), props("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER",
		"sasl.jaas.config", "x.OAuthBearerLoginModule required;", "sasl.login.callback.handler.class", class, "sasl.client.callback.handler.class", class))
	if err != nil || len(s.Warnings()) > 0 {
		t.Fatalf("%v, warnings %q", err, s.Warnings())
	}
	if err := pingBy(t, s); err != nil || g.last() != "ENV" {
		t.Errorf("%q has logged in: %v", g.last(), err)
	}
}
