package invoker

import (
	"errors"
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// The causes of failures that the answer of a server shows, and does not name.

var (
	errHTTP2 = errors.New("the server speaks HTTP/2 only on this port: enable HTTP/1.1 there too, or put a proxy in front of it")
	errTLS   = errors.New("the server speaks TLS on this port: the URL has to begin with https://")
	// errSilent is for a server that has not answered any call yet, and hangs up without a word.
	errSilent = errors.New("it has answered no call yet: it may have failed, or speak another protocol on this port, such as HTTP/2 only")
)

// foreign tells by the first bytes of an answer that it is of another protocol than HTTP/1.1; nil: it may be HTTP/1.1.
func foreign(first []byte) error {
	const settings, goAway, alert = 4, 7, 21 // types of frames in HTTP/2, and of records in TLS
	switch {
	case len(first) >= 9 && first[0] == 0 && (first[3] == settings || first[3] == goAway) && string(first[5:9]) == "\x00\x00\x00\x00":
		return errHTTP2
	case len(first) >= 2 && first[0] == alert && first[1] == 3:
		return errTLS
	}
	return nil
}

// leadsTo adds to a failure where the server redirects a call that is not sent on. The place may be another function's, or a page for people.
func (c *Caller) leadsTo(failure error, from *target, location []byte) error {
	u, err := from.at.Parse(string(location))
	if err != nil {
		return fmt.Errorf("%w, a redirect to %.200q, which is no URL", failure, location)
	}
	return fmt.Errorf("%w, a redirect to %s: if the function is there, set urlPathTemplate to that URL", failure, c.shown(u))
}

// tooLargeFor says what a request has that a server refuses for its size. Mostly it is a state that has grown.
func tooLargeFor(request []byte) error {
	if name, bytes := protocol.LargestState(request); bytes > 0 {
		return fmt.Errorf("%w: it has %d bytes, %d of them in state %.100q: raise the server's limit for the body of a request, or keep less in the state",
			ErrTooLarge, len(request), bytes, name)
	}
	return fmt.Errorf("%w: it has %d bytes: raise the server's limit for the body of a request", ErrTooLarge, len(request))
}
