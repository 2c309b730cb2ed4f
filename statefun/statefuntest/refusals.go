package statefuntest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/httprequest"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/mapstate"
	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// A Deployment is what the module and the cluster decide about the answers that a worker takes. The zero value has a worker's default limits,
// and lets functions send to any function and any egress.
type Deployment struct {
	// RecordBytes is max.message.bytes of the application's own topics, which bounds states, messages and requests. 0 means 1,114,124.
	RecordBytes int
	// OutputBytes is max.request.size of the Kafka egresses, which bounds their records. 0 means 1 MiB.
	OutputBytes int
	// AnswerBytes is transport.payload_max_bytes of the endpoints, which bounds all effects of one message together. 0 means 32 MiB.
	AnswerBytes int
	// Functions are the functions that have an endpoint besides those of the harness, such as bank/card or bank/*. Nil means all.
	Functions []statefun.TypeName
	// Egresses are the Kafka egresses, Services the HTTP egresses, and Sinks the sinks of package embedded. If all three are nil, every
	// egress exists and is of the kind that fits the value.
	Egresses, Services, Sinks []statefun.TypeName
	// KeyHeader is the keyHeader of the services. Empty means Idempotency-Key.
	KeyHeader string
	// ServiceHeaders are the names of the headers that the module sets for the services.
	ServiceHeaders []string
	// Tables are the topics with first: true, for [Harness.Outage]. [Forwarded] gives a record its topic.
	Tables []string
	// Reached are the functions that the key reaches of the topics lists, for [Harness.Outage].
	Reached []statefun.TypeName
	// TimesOut has the key timesOut of each function that has one, for [Harness.Outage].
	TimesOut map[statefun.TypeName][]statefun.TypeName
	// BacklogByTime stands for backlogOrder: time, for [Harness.Outage].
	BacklogByTime bool
}

// Deployed makes the harness refuse what a worker refuses in that deployment.
func Deployed(d Deployment) Option { return func(h *Harness) { h.deployment = d } }

// check says why a worker would refuse an answer. The cases in testdata/refusals.json hold it to the worker's own checks.
func (h *Harness) check(self protocol.Address, answer *protocol.Answer) error {
	d, keyBytes := &h.deployment, 0
	for _, m := range answer.Mutations {
		size, err := d.checkMutation(self, &m)
		if err != nil {
			return fmt.Errorf("state %q: %w", m.Name, err)
		}
		keyBytes += size
	}
	if keyBytes > mapstate.MaxRowKeyBytes {
		return mapstate.ErrTooManyChanges
	}
	for _, m := range answer.Messages {
		if err := h.checkSent(self, m.Target, m.Argument); err != nil {
			return fmt.Errorf("message to %.200s: %w", m.Target, err)
		}
	}
	for _, m := range answer.Delayed {
		if err := h.checkDelayed(self, &m); err != nil {
			return fmt.Errorf("delayed message: %w", err)
		}
	}
	for _, e := range answer.Egresses {
		id := statefun.TypeName(e.Egress.String())
		if err := d.checkOutput(self, id, messageOf(e.Argument)); err != nil {
			return fmt.Errorf("egress %s: %w", id, err)
		}
	}
	return nil
}

func (h *Harness) checkSent(self, to protocol.Address, argument []byte) error {
	name, others := fromWire(to).Type, h.deployment.Functions
	switch m := messageOf(argument); {
	case to.Type.Namespace == protocol.HTTPNamespace && m.Type() == httprequest.AnswerType:
		if err := checkWebAnswer(m.Bytes()); err != nil {
			return fmt.Errorf("the web client gets 502 for this answer: %w", err)
		}
	case to.Type.Namespace == protocol.HTTPNamespace || others == nil || h.served(name):
	case !slices.Contains(others, name) && !slices.Contains(others, statefun.TypeName(to.Type.Namespace+"/*")):
		return errors.New("no endpoint of the module serves this function")
	}
	return h.deployment.checkMessage(to, protocol.AppendInvocation(nil, &self, argument))
}

func (h *Harness) checkDelayed(self protocol.Address, m *protocol.DelayedMessage) error {
	var envelope []byte
	if !m.Cancel {
		_, dateErr := protocol.DueOf(m.Argument)
		argument, _ := protocol.CutFromClock(protocol.WithoutMetadata(m.Argument, protocol.DueKey))
		if err := cmp.Or(dateErr, h.checkSent(self, m.Target, argument)); err != nil {
			return fmt.Errorf("to %.200s: %w", m.Target, err)
		}
		envelope = protocol.AppendEnvelope(nil, protocol.Envelope{Target: m.Target, Invocation: protocol.AppendInvocation(nil, &self, argument)})
	}
	return h.deployment.checkRow(envelope, 2*len(m.Token)+len(self.ID)+rowBytes)
}

// checkWebAnswer says why a worker cannot make an HTTP response of the JSON of a statefun.http/Answer.
func checkWebAnswer(value []byte) error {
	a := struct {
		Status      int
		Headers     map[string]string
		JSON        json.RawMessage
		Text, Error string
		Base64      []byte
	}{Status: 200}
	if err := json.Unmarshal(value, &a); err != nil {
		return fmt.Errorf("read its JSON: %w", err)
	}
	hasJSON, hasText, hasBytes := a.JSON != nil && string(a.JSON) != "null", a.Text != "", len(a.Base64) > 0
	switch {
	case a.Error != "": // the function passes on that a service gave no answer
		return nil
	case a.Status < 200 || a.Status > 599:
		return fmt.Errorf("its status is %d, want 200 to 599", a.Status)
	case hasJSON && (hasText || hasBytes) || hasText && hasBytes:
		return errors.New("it has several bodies: leave all but one of json, text and base64 out")
	}
	return checkWebHeaders(a.Headers)
}

// maxWebHeaders bounds the bytes of the headers of an answer to a web client.
const maxWebHeaders = 256 << 10

var (
	webHeaderName    = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")
	controlCharacter = regexp.MustCompile(`[\x00-\x08\x0a-\x1f\x7f]`)
	// droppedHeader matches the headers that a worker leaves out of an answer.
	droppedHeader = regexp.MustCompile(
		"^(connection|keep-alive|proxy-(connection|authenticate|authorization)|te|trailer|transfer-encoding|upgrade|content-length|date|statefun-(outcome|forwarded))$")
)

func checkWebHeaders(headers map[string]string) error {
	seen, size := map[string]bool{}, 0
	for name, value := range headers {
		key, lines := strings.ToLower(name), []string{value}
		if droppedHeader.MatchString(key) {
			continue
		}
		if key == "set-cookie" {
			lines = strings.Split(value, "\n")
		}
		size += len(lines)*(len(name)+len(": \r\n")) + len(value)
		switch {
		case !webHeaderName.MatchString(name):
			return fmt.Errorf("%.100q is not the name of a header: use letters, digits and dashes", name)
		case slices.ContainsFunc(lines, controlCharacter.MatchString):
			return fmt.Errorf("the value of header %.100q has a control character: leave it out, or encode the value", name)
		case seen[key]:
			return fmt.Errorf("header %.100q is there twice, and case makes no difference: leave one out", name)
		case size > maxWebHeaders:
			return fmt.Errorf("its headers have more than %d bytes: put long values into the body", maxWebHeaders)
		}
		seen[key] = true
	}
	return nil
}

func (d *Deployment) checkOutput(self protocol.Address, id statefun.TypeName, m statefun.Message) error {
	guess := d.Egresses == nil && d.Services == nil && d.Sinks == nil
	isRecord := protocol.IsKafkaOutput(string(m.Type()))
	switch {
	case slices.Contains(d.Egresses, id) || guess && isRecord:
		return d.checkRecord(m)
	case slices.Contains(d.Services, id) || guess && m.Type() == httprequest.Type:
		return d.checkRequest(self, m)
	case slices.Contains(d.Sinks, id) || guess:
		return d.checkRow(m.Bytes(), 2*len(self.ID)+outboxBytes)
	}
	return errors.New("it is not in the module")
}

func (d *Deployment) checkRecord(m statefun.Message) error {
	r, err := kafkaRecord(m)
	if err != nil {
		return err
	}
	if err := protocol.CheckTopic(r.Topic); err != nil {
		return err
	}
	if size, most := requestSize(&r), cmp.Or(d.OutputBytes, defaultOutputBytes); size > most {
		return fmt.Errorf("the record has %d bytes before it is compressed, the egress takes %d: send less, or set Deployment.OutputBytes", size, most)
	}
	return nil
}

// checkRequest takes the request as the value of a Kafka record too, as the worker does for the official Go SDK.
func (d *Deployment) checkRequest(self protocol.Address, m statefun.Message) error {
	value := m.Bytes()
	if r, err := kafkaRecord(m); err == nil && r.Value != nil {
		value = r.Value
	} else if m.Type() != httprequest.Type {
		return fmt.Errorf("it accepts values of type %s, not %q", httprequest.Type, m.Type())
	}
	err := httprequest.Check(value, cmp.Or(d.KeyHeader, "Idempotency-Key"), func(name string) bool {
		return slices.ContainsFunc(d.ServiceHeaders, func(own string) bool { return strings.EqualFold(own, name) })
	})
	if err != nil {
		return err
	}
	return d.checkRow(value, 2*len(self.ID)+outboxBytes)
}
