package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/kafka/schemas"
)

const (
	// requestTimeout bounds one request to one URL.
	requestTimeout = 5 * time.Second

	// answerBytes bounds an answer: a schema of 1 MiB, in which JSON may have to escape each character.
	answerBytes = 4 << 20

	// maxReferences bounds the requests for one schema. It is the limit of package schemas, which then names it.
	maxReferences = 100
)

// The error codes with which a registry says that something does not exist.
const (
	noSubject = 40401
	noVersion = 40402
	noSchema  = 40403
)

// registered is a schema as the API describes it.
type registered struct {
	ID         uint32         `json:"id"`
	Format     schemas.Format `json:"schemaType"`
	Text       *string        `json:"schema"`
	References []reference    `json:"references"`
}

type reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// A StatusError is an answer with another status than 200.
type StatusError struct {
	Status  int    `json:"-"`
	Code    int    `json:"error_code"` // 0: the answer is not a registry's
	Message string `json:"message"`
}

// Error says what the answer was, and what to do.
func (e *StatusError) Error() string {
	text := fmt.Sprintf("it answers with status %d", e.Status)
	if e.Message != "" {
		text += fmt.Sprintf(" %.200q", e.Message)
	}
	switch {
	case e.Status == http.StatusUnauthorized:
		return text + ": check basic.auth.user.info or bearer.auth.* in its properties"
	case e.Status == http.StatusForbidden:
		return text + ": allow its user to read schemas and subjects"
	case e.Status == http.StatusNotFound && e.Code < noSubject:
		return text + ": check its url; that of Apicurio ends in /apis/ccompat/v7"
	}
	return text
}

// hasCode reports whether the registry has answered with one of these error codes.
func hasCode(err error, codes ...int) bool {
	var status *StatusError
	for _, code := range codes {
		if errors.As(err, &status) && status.Code == code {
			return true
		}
	}
	return false
}

// errTooLarge is final: the answer would be the same each time.
var errTooLarge = fmt.Errorf("the registry's answer has more than %d bytes, and a schema may have 1 MiB", answerBytes)

// get asks the URLs in turn until one answers with a result, or says that there is none.
func (c *Client) get(ctx context.Context, path string, into any) (err error) {
	a := c.access.Load()
	first, renew := int(c.first.Load()), false
	for i := range a.urls {
		at := (first + i) % len(a.urls)
		err = a.get(ctx, a.urls[at]+path, into)
		if err == nil || errors.Is(err, errTooLarge) || hasCode(err, noSubject, noVersion, noSchema) {
			c.first.Store(int32(at))
			return err
		}
		renew = renew || ofCredentials(err)
	}
	if renew {
		c.renew(a)
	}
	return err
}

// A tokenError says why there is no token for a request.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// ofCredentials reports whether other credentials may help.
func ofCredentials(err error) bool {
	return errors.As(err, new(tokenError)) || hasStatus(err, http.StatusUnauthorized) || hasStatus(err, http.StatusForbidden)
}

func hasStatus(err error, want int) bool {
	var status *StatusError
	return errors.As(err, &status) && status.Status == want
}

func (a *access) get(ctx context.Context, address string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return errors.New("its url cannot be requested") // the error would show the password in it
	}
	request.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	if err := a.login.Authorize(ctx, request.Header); err != nil {
		return tokenError{err}
	}
	response, err := a.client.Do(request)
	if err != nil {
		return plain(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, answerBytes+1))
	switch {
	case err != nil:
		return fmt.Errorf("read its answer: %w", plain(err))
	case response.StatusCode != http.StatusOK:
		status := &StatusError{Status: response.StatusCode}
		_ = json.Unmarshal(body, status) // a proxy answers with anything
		return status
	case len(body) > answerBytes && body[0] == '{':
		return errTooLarge
	case json.Unmarshal(body, into) != nil:
		return errNoRegistry
	}
	return nil
}

var errNoRegistry = errors.New("its answer is not that of a schema registry: check its url; that of Apicurio ends in /apis/ccompat/v7")

// plain is the error of a request without its URL, which may have a token as its user.
func plain(err error) error {
	var wrapped *url.Error
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("it does not answer within %s", requestTimeout)
	}
	if errors.As(err, &wrapped) {
		return wrapped.Err
	}
	return err
}

// describe gets a schema without its references.
func (c *Client) describe(path string) (r registered, err error) {
	if err := c.get(c.ctx, path, &r); err != nil {
		return r, err
	}
	if r.Text == nil {
		return r, errNoRegistry
	}
	return r, nil
}

func subjectPath(subject, version string) string {
	return "/subjects/" + url.PathEscape(subject) + "/versions/" + version
}

// references gets those of a schema, and theirs. It stops after one more than a schema may have.
func (c *Client) references(of registered) (all []schemas.Reference, err error) {
	seen := map[string]bool{}
	for next := of.References; len(next) > 0 && len(all) <= maxReferences; next = next[1:] {
		ref := next[0]
		if seen[ref.Name] {
			continue
		}
		seen[ref.Name] = true
		version := strconv.Itoa(ref.Version)
		if ref.Version < 0 {
			version = "latest"
		}
		r, err := c.describe(subjectPath(ref.Subject, version) + "?deleted=true") // a schema goes on using a version that was deleted
		if err != nil {
			return nil, fmt.Errorf("reference %s (subject %s, version %s): %w", ref.Name, ref.Subject, version, err)
		}
		all, next = append(all, schemas.Reference{Name: ref.Name, Text: *r.Text}), append(next, r.References...)
	}
	return all, nil
}

// Check asks each URL for its formats, which needs no right to any subject. It gives an error for each URL, in their order.
func (c *Client) Check(ctx context.Context) []error {
	a := c.access.Load()
	errs := make([]error, len(a.urls))
	for i, u := range a.urls {
		var formats []string
		errs[i] = a.get(ctx, u+"/schemas/types", &formats)
	}
	return errs
}
