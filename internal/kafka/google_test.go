package kafka

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/statefun-kafka/statefun-kafka/test/harness/certs"
)

// googleTokens reads the source of Google's tokens from the properties of its manual.
func googleTokens(t *testing.T) *tokenSource {
	t.Helper()
	s, err := NewSettings([]string{"127.0.0.1:1"}, props("security.protocol", "SASL_SSL", "sasl.mechanism", "OAUTHBEARER",
		"sasl.login.callback.handler.class", "com.google.cloud.hosted.kafka.auth.GcpLoginCallbackHandler",
		"sasl.jaas.config", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"))
	if err != nil || len(s.Warnings()) > 0 {
		t.Fatalf("%v, warnings %q", err, s.Warnings())
	}
	return s.login.now.Load().Mechanism.(*tokenSource)
}

func TestGooglesBrokersGetTheirFormOfAToken(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	credentials, err := json.Marshal(map[string]string{"type": "service_account", "client_email": "worker@shop.example",
		"private_key": string(certs.KeyPEM(t, key)), "token_uri": clouds.URL + "/google-token"})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ file, principal, account, token string }{
		"key file":             {file: string(credentials), account: "worker@shop.example", token: "of-the-key"},
		"machine":              {account: "machine@shop.example", token: "of-the-machine"},
		"another account name": {file: string(credentials), principal: "other@shop.example", account: "other@shop.example", token: "of-the-key"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(googlePrincipal, c.principal)
			if c.file != "" {
				t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", write(t, c.file))
			}
			s := googleTokens(t)
			got, err := s.auth(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			var parts []string
			for part := range strings.SplitSeq(got.Token, ".") {
				text, err := base64.RawURLEncoding.DecodeString(part)
				if err != nil {
					t.Fatal(err)
				}
				parts = append(parts, string(text))
			}
			var claims struct {
				Sub, Scope, Iss string
				Iat, Exp        int64
			}
			if len(parts) != 3 || json.Unmarshal([]byte(parts[1]), &claims) != nil {
				t.Fatalf("the token has the parts %q", parts)
			}
			if parts[0] != `{"typ":"JWT","alg":"GOOG_OAUTH2_TOKEN"}` || parts[2] != c.token || claims.Sub != c.account || claims.Scope != "kafka" || claims.Exp < claims.Iat+3000 {
				t.Errorf("got %q", parts)
			}
		})
	}
}

func TestCredentialsOfGoogleWithoutAnAccountAreExplained(t *testing.T) {
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", write(t, `{"type": "external_account", "audience": "a"}`))
	_, err := googleTokens(t).auth(t.Context())
	if err == nil || !strings.Contains(err.Error(), "get a token for OAUTHBEARER from Google's application default credentials: ") {
		t.Errorf("error %v", err)
	}
	if _, err := googleAccount(t.Context(), []byte(`{"type": "authorized_user"}`)); err == nil || !strings.Contains(err.Error(), googlePrincipal) {
		t.Errorf("error %v", err)
	}
	account, err := googleAccount(t.Context(), []byte(`{"service_account_impersonation_url": "https://x/v1/projects/-/serviceAccounts/a@b.example:generateAccessToken"}`))
	if err != nil || account != "a@b.example" {
		t.Errorf("account %q, %v", account, err)
	}
}
