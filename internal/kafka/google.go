package kafka

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/statefun-kafka/statefun-kafka/internal/login"
)

const (
	// googleHandler is the class of Google's manual. Its name in sasl.login.callback.handler.class chooses Google's tokens.
	googleHandler = "GcpLoginCallbackHandler"

	// googleProvider is the class of Google's manual for its schema registry.
	googleProvider = "GcpBearerAuthCredentialProvider"

	googleScope = "https://www.googleapis.com/auth/cloud-platform"

	// googlePrincipal names the account for credentials that do not, as with Google's own clients.
	googlePrincipal = "GOOGLE_MANAGED_KAFKA_AUTH_PRINCIPAL"
)

// fromGoogle gets a token with Google's application default credentials, and puts it into the form that Google's brokers take: that of a
// JWT, with the account in its claims and the token in place of the signature. The credentials are looked for each time, so a new key file
// counts from the next token on.
func (s *tokenSource) fromGoogle(ctx context.Context) (string, time.Duration, error) {
	ctx = context.WithValue(ctx, oauth2.HTTPClient, s.HTTP)
	found, err := google.FindDefaultCredentials(ctx, googleScope)
	if err != nil {
		return "", 0, err
	}
	token, err := found.TokenSource.Token()
	if err != nil {
		return "", 0, googleRefusal(err, s.Now())
	}
	now, end := s.Now(), token.Expiry
	if end.IsZero() {
		end = now.Add(login.UnknownLife)
	}
	if s.plain {
		return token.AccessToken, max(0, end.Sub(now)), nil
	}
	account, err := googleAccount(ctx, found.JSON)
	if idToken, _ := token.Extra("id_token").(string); err != nil && login.ClaimsOf(idToken).Email != "" { // the credentials of a person
		account, err = login.ClaimsOf(idToken).Email, nil
	}
	if err != nil {
		return "", 0, err
	}
	payload, err := json.Marshal(map[string]any{"iss": "Google", "sub": account, "scope": "kafka", "iat": now.Unix(), "exp": end.Unix()})
	if err != nil {
		return "", 0, fmt.Errorf("write the claims of the token: %w", err)
	}
	var parts []string
	for _, part := range []string{`{"typ":"JWT","alg":"GOOG_OAUTH2_TOKEN"}`, string(payload), token.AccessToken} {
		parts = append(parts, base64.RawURLEncoding.EncodeToString([]byte(part)))
	}
	return strings.Join(parts, "."), max(0, end.Sub(now)), nil
}

// googleRefusal leaves out the body of an answer, which may hold anything.
func googleRefusal(err error, now time.Time) error {
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok && refused.Response != nil {
		return login.NewRefusal(refused.Response, refused.Body, now)
	}
	return &login.NoAnswer{Err: err}
}

// googleAccount names the account of credentials, which are empty if they are those of the machine.
func googleAccount(ctx context.Context, credentials []byte) (string, error) {
	if account := os.Getenv(googlePrincipal); account != "" {
		return account, nil
	}
	if len(credentials) == 0 {
		account, err := metadata.EmailWithContext(ctx, "default")
		if err != nil {
			return "", &login.NoAnswer{Err: fmt.Errorf("ask for the machine's service account: %w", err)}
		}
		return account, nil
	}
	var said struct {
		Email string `json:"client_email"`
		URL   string `json:"service_account_impersonation_url"`
	}
	if err := json.Unmarshal(credentials, &said); err != nil {
		return "", errors.New("the file with Google's credentials is not JSON")
	}
	if said.Email != "" {
		return said.Email, nil
	}
	if _, account, ok := strings.Cut(said.URL, "/serviceAccounts/"); ok {
		account, _, _ = strings.Cut(account, ":")
		return account, nil
	}
	return "", fmt.Errorf("Google's credentials do not name their account: give its email address in %s", googlePrincipal)
}
