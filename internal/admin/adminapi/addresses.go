package adminapi

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/statefun-kafka/statefun-kafka/internal/admin/access"
	"github.com/statefun-kafka/statefun-kafka/internal/control"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
)

// searchTime is how long a worker looks for the addresses of a page. It leaves time to send them within answerTime.
const searchTime = 700 * time.Millisecond

// AddressesInput are the parameters of /addresses.
type AddressesInput struct {
	Function string `query:"function" doc:"Only those of this function, namespace/name" pattern:"/" patternDescription:"namespace/name"`
	Prefix   string `query:"prefix" doc:"Only those whose id begins with this"`
	Status   string `query:"status" doc:"Only those with this status" enum:"idle,waiting,calling,failing,paused"`
	Limit    int    `query:"limit" doc:"Most addresses in the answer" minimum:"1" maximum:"1000" default:"100"`
	Cursor   string `query:"cursor" doc:"The cursor of the page before; empty for the first page"`
}

// AddressList is the answer of /addresses.
type AddressList struct {
	Addresses []control.Address `json:"addresses" nullable:"false"`
	Cursor    string            `json:"cursor,omitempty" doc:"Where the next page begins; absent on the last page. A page that took too long is shorter, and may be empty"`
	Missing   []Missing         `json:"missing" nullable:"false"`
	Coverage
}

func (s *Server) addAddresses() {
	huma.Register(s.api, s.read("listAddresses", "/addresses", "Addresses that have state, inputs or a failure", access.View), s.addresses)
	s.addAddress()
}

// addresses answers requests, and is how the status and operations look for addresses.
func (s *Server) addresses(ctx context.Context, in *AddressesInput) (*body[AddressList], error) {
	q, err := in.query()
	if err != nil {
		return nil, err
	}
	found, err := search(ctx, s, list(Prefix+"/addresses?"+in.encode()), func(ctx context.Context) (AddressList, error) {
		page, err := s.worker.Addresses(ctx, q)
		return AddressList{Addresses: page.Addresses, Cursor: cursorOf(page.Next)}, err
	})
	if err != nil {
		return nil, err
	}
	answer, err := mergePages(found.parts, in.Limit)
	answer.Missing, answer.Coverage = found.missing, found.own
	return &body[AddressList]{answer}, err
}

// mergePages makes one page of those of all workers.
func mergePages(pages []part[AddressList], limit int) (AddressList, error) {
	all := merger[control.Address, protocol.Address]{place: control.Address.Address, compare: protocol.CompareAddresses}
	for _, page := range pages {
		next, err := parseCursor(page.list.Cursor)
		if err != nil {
			return AddressList{}, err
		}
		all.add(page.list.Addresses, next)
	}
	rows, end := all.page(limit)
	return AddressList{Addresses: rows, Cursor: cursorOf(end)}, nil
}

func (in *AddressesInput) query() (control.AddressQuery, error) {
	q := control.AddressQuery{Prefix: in.Prefix, Status: control.Status(in.Status), Limit: in.Limit, Until: time.Now().Add(searchTime)}
	if in.Function != "" {
		q.Function = protocol.SplitTypeName(in.Function)
	}
	var err error
	q.After, err = parseCursor(in.Cursor)
	return q, err
}

// encode is the query by which other workers look for the same.
func (in *AddressesInput) encode() string {
	values := url.Values{"limit": {strconv.Itoa(in.Limit)}}
	for name, value := range map[string]string{"function": in.Function, "prefix": in.Prefix, "status": in.Status, "cursor": in.Cursor} {
		if value != "" {
			values.Set(name, value)
		}
	}
	return values.Encode()
}

// cursorOf turns the last address of a page into text; no address is no text.
func cursorOf(a *protocol.Address) string {
	if a == nil {
		return ""
	}
	return "1" + base64.RawURLEncoding.EncodeToString(protocol.AppendAddress(nil, *a))
}

// parseCursor is the reverse of cursorOf.
func parseCursor(cursor string) (*protocol.Address, error) {
	if cursor == "" {
		return nil, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(cursor, "1"))
	var a protocol.Address
	if err == nil {
		a, err = protocol.ParseAddress(b)
	}
	if err != nil || cursorOf(&a) != cursor {
		return nil, huma.Error422UnprocessableEntity(fmt.Sprintf("cursor %q is none that an answer had: leave it out to begin anew", cursor))
	}
	return &a, nil
}
