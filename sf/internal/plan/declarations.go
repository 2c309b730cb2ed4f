package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

// This file has what a server tells workers of its code, as _app/declarations.py in the Python SDK does.

// Wiring is a digest of the types that reach each function from outside, of the names of steps and
// services, and of the backlog order. Failed messages wait while the module has another digest. So it covers
// only what needs a new module anyway, and nothing that depends on the environment. Later versions
// must compute the same digest.
func (a *App) Wiring() string {
	var inputs [][]string
	for _, f := range a.Functions {
		inputs = append(inputs, f.inputs()...)
	}
	slices.SortFunc(inputs, slices.Compare)
	var lines, steps, services []string
	for _, input := range inputs {
		lines = append(lines, pythonList(quoted(input)))
	}
	for _, s := range a.Services {
		services = append(services, string(s.ID))
	}
	for _, s := range a.Steps {
		steps = append(steps, s.Name)
	}
	parts := []string{pythonList(slices.Compact(lines)), pythonList(quoted(sorted(steps))), pythonList(quoted(sorted(services)))}
	if a.BacklogOrder == ByTime {
		parts = append(parts, `"time"`)
	}
	return fmt.Sprintf("w%.8x", sha256.Sum256([]byte(pythonList(parts))))
}

// pythonList writes JSON as Python does, so that an application has one digest in both languages.
func pythonList(items []string) string { return "[" + strings.Join(items, ", ") + "]" }

func quoted(texts []string) (items []string) {
	for _, text := range texts {
		items = append(items, fmt.Sprintf("%+q", text))
	}
	return items
}

func (f *Function) inputs() (found [][]string) {
	add := func(source string, types ...statefun.TypeName) {
		for _, t := range types {
			found = append(found, []string{string(f.Name), source, string(t)})
		}
	}
	add("web", f.Web.Types...)
	for _, t := range f.Topics {
		source := "topic" + when(t.Tombstones == "null", " with tombstones") + when(t.Batch != nil, " in batches")
		if len(t.Types) > 0 {
			add(source, slices.Collect(maps.Values(t.Types))...)
		} else {
			add(source, t.Type)
		}
	}
	if f.Schedule != nil {
		add("schedule", "")
	}
	return found
}

// The worker's defaults are listed too, or nobody would notice a key that only the module has.
var (
	topicDefaults   = keys{"id": nil, "typeFrom": nil, "types": nil, "first": nil}
	serviceDefaults = keys{
		"keyHeader": "Idempotency-Key", "perSecond": 0, "concurrent": 32, "perAddress": 1, "timeout": "30s", "maxAttempts": 10,
		"giveUpAfter": "1h", "maxAnswer": 256 << 10, "maxWaiting": 100_000,
	}
)

// Listing has the settings of each part of the module, without the headers and paths of services,
// which may have secrets. It has reaches too, so a module that lacks a new way is reported.
func (a *App) Listing() []byte {
	parts := map[string]keys{}
	for _, k := range a.topics() {
		delete(k, "startupPosition")
		parts[fmt.Sprint("topic ", k["topic"])] = withDefaults(k, topicDefaults)
	}
	for _, s := range a.Services {
		k := withDefaults(s.keys(), serviceDefaults)
		delete(k, "id")
		delete(k, "headers")
		k["url"], parts["HTTP egress "+string(s.ID)] = withoutSecrets(s.URL), k
	}
	for _, s := range a.Steps {
		k := a.stepKeys(s)
		parts["HTTP egress "+s.Egress()] = keys{"concurrent": k["concurrent"], "timeout": k["timeout"], "maxAttempts": k["maxAttempts"]}
	}
	for _, k := range a.web() {
		parts[fmt.Sprint("web function ", k["function"])] = keys{"valueType": k["valueType"], "read": k["read"]}
		parts["HTTP ingress"] = keys{"origins": when(len(a.Origins) > 0, a.Origins)}
	}
	for _, f := range a.Functions {
		if s := f.Schedule; s != nil {
			parts["schedule "+string(f.Name)] = keys{"cron": s.Cron, "zone": cmp.Or(s.Zone, "UTC"), "missed": cmp.Or(s.Missed, "all")}
		}
		if len(f.TimesOut) > 0 {
			parts["timers of "+string(f.Name)] = keys{"timesOut": a.TimedOut(f.Name)}
		}
	}
	if a.Registry != "" {
		var urls []string
		for url := range strings.SplitSeq(a.Registry, ",") {
			urls = append(urls, withoutSecrets(strings.TrimSpace(url)))
		}
		parts["schema registry main"] = keys{"url": urls}
	}
	return asJSON(keys{"wiring": a.Wiring(), "parts": parts})
}

func withDefaults(k, defaults keys) keys {
	all := maps.Clone(defaults)
	maps.Copy(all, k)
	return all
}

// urlParts is that of module/declarations.go.
var urlParts = regexp.MustCompile(`(?s)^(?:(\w+://)(?:[^/?#]*@)?([^/?#]*))?(.*?)/*$`)

// withoutSecrets returns the origin of a URL, with a digest of its path.
func withoutSecrets(url string) string {
	parts := urlParts.FindStringSubmatch(url)
	return parts[1] + parts[2] + when(parts[3] != "", fmt.Sprintf("/#%.4x", sha256.Sum256([]byte(parts[3]))))
}
