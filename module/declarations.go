package module

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// A generated module is a copy of what the code declares, made at another time and often on another
// machine. This file compares the copy with what a server of that code lists. The listing never
// configures a worker: behind a load balancer it would flip between two versions, and a server
// could send the worker's secrets elsewhere.

// The name of a part in a listing begins with its kind.
const (
	partHTTPEgress = "HTTP egress "
	partTopic      = "topic "
	partWeb        = "web function "
	partWebIngress = "HTTP ingress"
	partSchedule   = "schedule "
	partTimers     = "timers of "
	partRegistry   = "schema registry "
)

// mostDifferences bounds the result of Differences.
const mostDifferences = 10

// A partKey is one key of one part of the module.
type partKey struct{ part, key string }

// wiring reads the digest of an endpoint. A server of one's own may use any text as its digest, so only
// the words with which people switch a setting off or on are left out.
func (r *reader) wiring(o *object) string {
	digest := o.text("wiring", "")
	switch strings.ToLower(digest) {
	case "none", "null", "nil", "~", "false", "no", "off", "disable", "disabled", "0":
		return ""
	case "true", "yes", "on", "enable", "enabled", "auto":
		r.warn(o.where("wiring"), "wiring: "+digest+" is no digest, so module and code are not compared", "generate the module again, or remove the key")
		return ""
	}
	return digest
}

// noteDeployed notes the keys of a part that an override or a placeholder gives. Those are meant to
// differ from the code.
func (r *reader) noteDeployed(part string, o *object) {
	for key, f := range o.fields {
		if o.isOverridden(key) || !f.isNull() && strings.Contains(f.yaml.String(), "${") {
			r.deployed = append(r.deployed, partKey{part, key})
		}
	}
}

// keepDeployed gives a generated module what noteDeployed has found.
func (r *reader) keepDeployed() {
	if r.module.isGenerated() {
		r.module.deployed = r.deployed
	}
}

func (m *Module) isGenerated() bool {
	return slices.ContainsFunc(m.Endpoints, func(e Endpoint) bool { return e.Wiring != "" })
}

// isDeployed tells whether a key is meant to differ from the code. What dev replaces counts as an
// override.
func (m *Module) isDeployed(part, key string) bool {
	replaced := func(r Registry) bool { return r.Development && part == partRegistry+r.ID }
	return slices.Contains(m.deployed, partKey{part, key}) || slices.ContainsFunc(m.Registries, replaced)
}

// Differences compares the module with the declarations that a server of the endpoint has listed,
// and returns a sentence for each of the first ten differences. It leaves out the keys that an
// override or a placeholder gives, and shows only the origin of a URL.
func (m *Module) Differences(e *Endpoint, listing []byte) (found []string, err error) {
	var code struct {
		Wiring string                    `json:"wiring"`
		Parts  map[string]map[string]any `json:"parts"`
	}
	if err := json.Unmarshal(listing, &code); err != nil || code.Wiring == "" {
		return nil, errors.New("the server's answer is no list of declarations")
	}
	parts, err := m.listedParts()
	if err != nil {
		return nil, err
	}
	for _, part := range slices.Sorted(maps.Keys(code.Parts)) {
		if !strings.Contains(part, "${") { // Only the worker's environment gives such a part its name.
			found = append(found, m.partDifferences(part, parts[part], code.Parts[part])...)
		}
	}
	if code.Wiring != e.Wiring {
		found = append(found, "the module was generated from code with other inputs, steps or services")
	}
	return found[:min(len(found), mostDifferences)], nil
}

// partDifferences compares the keys that the code gives a part. Several ingresses may have the same
// topic or function, and it is enough that one of them fits.
func (m *Module) partDifferences(part string, candidates []map[string]any, code map[string]any) []string {
	found := []string{fmt.Sprintf("the module lacks %.200s", part)}
	for _, own := range slices.Backward(candidates) {
		found = nil
		for _, key := range slices.Sorted(maps.Keys(code)) {
			if !m.isDeployed(part, key) && !sameSetting(key, own[key], code[key]) {
				found = append(found, fmt.Sprintf("%s: %.50s is %s in the module and %s in the code", part, key, m.showSetting(own[key]), m.showSetting(code[key])))
			}
		}
		if found == nil {
			break
		}
	}
	return found
}

// listedParts returns the settings of the module in the form of a listing.
func (m *Module) listedParts() (parts map[string][]map[string]any, err error) {
	specs := map[string][]any{}
	add := func(part string, spec any) { specs[part] = append(specs[part], spec) }
	for _, e := range m.HTTPEgresses {
		spec := e.print().Spec.(printedHTTPEgress)
		spec.URL, spec.Headers = printed(listedURL(e.URL)), nil
		add(partHTTPEgress+e.ID.String(), spec)
	}
	for _, in := range m.Ingresses {
		for _, t := range in.Topics {
			add(partTopic+t.Topic, t.print())
		}
	}
	for _, in := range m.HTTPIngresses {
		for _, f := range in.print().Spec.(printedHTTPIngress).Functions {
			add(partWeb+string(f.Function), f)
		}
		add(partWebIngress, map[string]any{"origins": in.Origins})
	}
	for _, s := range m.Schedules {
		add(partSchedule+s.ID.String(), s.print().Spec)
	}
	for _, t := range m.Timers {
		add(partTimers+t.Function.String(), t.print().Spec)
	}
	for _, r := range m.Registries {
		add(partRegistry+r.ID, map[string]any{"url": listedURLs(r.URLs)})
	}
	text, err := json.Marshal(specs)
	if err == nil {
		err = json.Unmarshal(text, &parts)
	}
	return parts, err
}

// sameSetting compares two values of JSON. Some keys have several spellings of one value.
func sameSetting(key string, own, code any) bool {
	switch key {
	case "timeout", "giveUpAfter":
		d, err := ParseDuration(fmt.Sprint(code))
		return err == nil && own == string(printDuration(d))
	case "maxAnswer":
		size, isNumber := code.(float64)
		return isNumber && own == string(printMemory(int64(size)))
	case "cron":
		return slices.Equal(strings.Fields(fmt.Sprint(own)), strings.Fields(fmt.Sprint(code)))
	case "timesOut": // The module also has the functions behind those that the code names.
		all, named := setOf(own), setOf(code)
		had := len(all)
		maps.Copy(all, named)
		return len(all) == had && (len(named) > 0 || had == 0)
	case "batches":
		return maps.Equal(listedBatches(own), listedBatches(code))
	case "origins", "targets", "read":
		return maps.Equal(setOf(own), setOf(code))
	}
	return reflect.DeepEqual(own, code)
}

// setOf returns the texts of a list whose order means nothing, with origins as browsers spell them.
func setOf(value any) map[string]bool {
	list, _ := value.([]any)
	set := map[string]bool{}
	for _, one := range list {
		text := fmt.Sprint(one)
		if origin, err := parseWebOrigin(text); err == nil {
			text = origin
		}
		set[text] = true
	}
	return set
}

func (m *Module) showSetting(value any) string {
	if value == nil {
		return "not set"
	}
	text, _ := json.Marshal(value) // The value was read from JSON.
	return fmt.Sprintf("%.200s", m.Hide(string(text)))
}

// urlParts finds the scheme, the host and the rest of a URL. It matches every text.
var urlParts = regexp.MustCompile(`(?s)^(?:(\w+://)(?:[^/?#]*@)?([^/?#]*))?(.*?)/*$`)

// listedURL is the origin of a URL with a digest of its path, which may have a secret.
func listedURL(url string) string {
	parts := urlParts.FindStringSubmatch(url)
	origin, rest := parts[1]+parts[2], parts[3]
	if rest == "" {
		return origin
	}
	return fmt.Sprintf("%s/#%.4x", origin, sha256.Sum256([]byte(rest)))
}

func listedURLs(urls []string) (list []string) {
	for _, url := range urls {
		list = append(list, listedURL(url))
	}
	return list
}
