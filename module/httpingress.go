package module

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/statefun-kafka/statefun-kafka/internal/protocol"
	"github.com/statefun-kafka/statefun-kafka/internal/protocol/webnames"
)

// httpIngress reads statefun-kafka.v1/http-ingress.
func (r *reader) httpIngress(o *object) {
	o.require("listen", "functions")
	in := HTTPIngress{Listen: o.checked("listen", "", CheckListen), Position: o.where("listen")}
	in.TLSCert, in.TLSKey, in.Tokens = o.file("tls_cert"), o.file("tls_key"), o.file("tokens")
	in.Origins, in.Functions = webOrigins(o), r.httpFunctions(o)
	r.noteDeployed(partWebIngress, o)
	in.Wait = o.duration("wait", 30*time.Second)
	in.KeepAnswers = o.timeout("keepAnswers", 24*time.Hour)
	in.MaxBodyBytes = o.memory("maxBody", 1<<20)
	in.MaxOpen = int(o.number("maxOpen", 10_000))
	o.misplaced("id", "a web client names the function in its path: remove it")
	o.misplaced("address", "write listen: HOST:PORT")
	for _, pair := range [][2]string{{"tls_cert", "tls_key"}, {"tls_key", "tls_cert"}} {
		if _, given := o.lookup(pair[0]); !given {
			continue
		}
		if _, both := o.lookup(pair[1]); !both {
			o.blame(pair[0], "is given without "+pair[1], "give both or none")
		}
	}
	if in.Listen == "" {
		return // its problem is noted
	}
	host, port, _ := net.SplitHostPort(in.Listen)
	needsTokens := len(in.Functions) == 0 || slices.ContainsFunc(in.Functions, func(f HTTPFunction) bool { return !f.Anonymous || len(f.Read) > 0 })
	if _, given := o.lookup("tokens"); !given && needsTokens && !isThisMachine(host) {
		o.blame("listen", "other machines reach "+in.Listen+", and without tokens only this one may ask",
			"give tokens, or listen on "+net.JoinHostPort("127.0.0.1", port))
	}
	if first, taken := r.declared.listens.find(host, port); taken {
		o.blame("listen", "the HTTP ingress at "+first.where()+" has this address", "give one of them another port"+r.orOverride())
		return
	}
	r.declared.listens.add(host, port, in.Position)
	r.module.HTTPIngresses = append(r.module.HTTPIngresses, in)
}

func (r *reader) httpFunctions(o *object) []HTTPFunction {
	elements := o.children("functions")
	if n, ok := o.lookup("functions"); ok && n.kind() == "a list" && len(elements) == 0 {
		n.report("the list is empty", "name at least one function")
	}
	var list []HTTPFunction
	before := map[protocol.TypeName]Position{}
	for _, n := range elements {
		one := n.object()
		if !isMap(one.yaml) {
			continue // its problem is noted
		}
		one.require("function")
		if !one.has("read") {
			one.need("valueType", "valueType: shop/Order, or read: [balance] if clients only read")
		}
		f := HTTPFunction{ValueType: one.text("valueType", ""), Answer: one.flag("answer", true), Position: one.where("function")}
		f.Function = protocol.TypeName(read(one, "function", Pattern{}, parseFunction))
		if t, ok := one.lookup("valueType"); ok && !t.isText() {
			t.report("must be text, found "+t.kind(), "put it in quotes")
		}
		if protocol.IsSimpleType(f.ValueType) {
			one.blame("valueType", "the body is JSON, which a value of type "+f.ValueType+" is not", "give the type that the function has for JSON")
		}
		f.Anonymous, f.KeyHeader = one.flag("anonymous", false), one.checked("keyHeader", "", webnames.CheckHeader)
		f.Handshake = one.flag("handshake", false)
		if f.Handshake && (f.ValueType != protocol.WebRequestType || !f.Answer) {
			one.blame("handshake", "the function has to get whole requests, and to answer them", "give valueType: "+protocol.WebRequestType+", without answer: false")
		}
		f.Headers, f.Query = webNames(one, "headers", webnames.CheckHeader), webNames(one, "query", webnames.CheckParameter)
		f.Types, f.Read = clientTypes(one, &f), readableStates(one, &f)
		one.done()
		r.noteDeployed(partWeb+f.Function.String(), one)
		if first, twice := before[f.Function]; twice && f.Function != (protocol.TypeName{}) {
			one.blame("function", fmt.Sprintf("function %s is given twice, first on line %d", f.Function, first.Line), "keep one of them")
			continue
		}
		before[f.Function] = f.Position
		list = append(list, f)
	}
	return list
}

// clientTypes reads the message types that clients may send to a function. It returns none if they only read.
func clientTypes(o *object, f *HTTPFunction) []string {
	if f.ValueType == "" {
		return nil
	}
	types := []string{f.ValueType}
	for _, n := range o.children("types") {
		text, ok := n.text()
		if !ok || slices.Contains(types, text) {
			continue
		}
		name, err := protocol.ParseTypeName(text)
		switch {
		case f.ValueType == protocol.WebRequestType:
			n.report("the function gets every request as a "+protocol.WebRequestType, "remove types")
		case err != nil || name.Namespace == "" || strings.Contains(text, "*"):
			n.report(fmt.Sprintf("%q is no message type", text), "name each type as NAMESPACE/NAME")
		case name.Namespace == protocol.HTTPNamespace:
			n.report("values of type "+text+" come from the worker only", "remove it")
		default:
			types = append(types, name.String())
		}
	}
	return types
}

// readableStates reads the names of the states that clients may read.
func readableStates(o *object, f *HTTPFunction) (names []string) {
	const example = "read: [balance, limit]"
	for _, n := range o.names("read", example) {
		if !n.needText() {
			continue
		}
		name, ok := n.text()
		switch {
		case !ok || slices.Contains(names, name):
		case name == "" || strings.Contains(name, "*"):
			n.report(fmt.Sprintf("%q is not the name of a state", name), "name each state that clients may read, as "+example)
		default:
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	if f.Handshake {
		o.blame("read", "cannot be given with handshake, which makes a GET a message", "keep one of them")
	}
	for _, key := range []string{"types", "headers", "query", "keyHeader", "anonymous"} {
		if o.has(key) && !o.has("valueType") {
			o.blame(key, "is about messages, and without valueType clients can only read", "remove it, or add a line such as valueType: shop/Order")
		}
	}
	return names
}

// parseFunction reads the name of one function.
func parseFunction(s string) (Pattern, error) {
	p, err := ParsePattern(s)
	if err == nil && p.Whole() {
		err = fmt.Errorf("%q is no function: name each function that may be asked", s)
	}
	return p, err
}

// checkHTTPFunctions warns of functions of web clients that no endpoint serves, as checkTargets does of those of topics.
func (r *reader) checkHTTPFunctions(patterns []string) {
	for i := range r.module.HTTPIngresses {
		in := &r.module.HTTPIngresses[i]
		for _, f := range in.Functions {
			if !r.serves(f.Function) {
				r.warn(f.Position, fmt.Sprintf("no endpoint serves function %s: the HTTP ingress on %s refuses requests to it", f.Function, in.Listen),
					r.nearest(f.Function.String(), patterns))
			}
		}
	}
}

// CheckListen says whether a server can listen on this address: HOST:PORT, or :PORT for all addresses of the machine.
func CheckListen(address string) error {
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil || strings.ContainsAny(host, "/@ ") {
		return fmt.Errorf("%q is no address to listen on: write HOST:PORT, like 127.0.0.1:8080", address)
	}
	return nil
}

// isThisMachine reports whether only programs on the same machine reach a host that is listened on.
func isThisMachine(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

// everyHost stands for all addresses of the machine, anyHost for any that is listened on.
const everyHost, anyHost = "*", ""

// listens says where the addresses stand that are listened on, by host and port.
type listens map[[2]string]Position

func (l listens) add(host, port string, at Position) {
	l[[2]string{listenHost(host), port}], l[[2]string{anyHost, port}] = at, at
}

// find returns an address that nobody can listen on beside this one.
func (l listens) find(host, port string) (at Position, taken bool) {
	host = listenHost(host)
	if host == everyHost {
		host = anyHost
	}
	at, taken = l[[2]string{host, port}]
	if !taken {
		at, taken = l[[2]string{everyHost, port}]
	}
	return at, taken
}

// listenHost is a host in one form.
func listenHost(host string) string {
	ip, err := netip.ParseAddr(host)
	switch {
	case strings.EqualFold(host, "localhost"):
		return "127.0.0.1"
	case host == "" || err == nil && ip.IsUnspecified():
		return everyHost
	case err != nil:
		return strings.ToLower(host)
	}
	return ip.Unmap().String()
}
