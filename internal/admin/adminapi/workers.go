package adminapi

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/statefun-kafka/statefun-kafka/internal/control"
)

// missingTroubles tells once of each worker that has left any question unanswered: its part of the status is unknown. That goes for a worker
// without partitions too, which may take over with an old module.
func missingTroubles(missing []Missing) (list []Trouble) {
	const reach = "check that the others can reach it (--admin-addr, --admin-advertise)"
	regrouping := slices.ContainsFunc(missing, func(m Missing) bool { return m.Worker == "" }) // then the group may tell nobody's address
	told := map[string]bool{}
	for _, m := range missing {
		switch {
		case told[m.Worker]:
		case m.reached:
			list = append(list, Trouble{
				Kind: TroubleNoAnswer, What: "a part of the application cannot be checked", Why: m.String(),
				Advice: "If it does not end by itself, check brokers, topics and rights with statefun-kafka doctor, and look at the log of the worker",
			})
		case m.Worker == "" || len(m.Partitions) > 0:
			list = append(list, Trouble{
				Kind: TroubleNoAnswer, What: "a part of the application does not answer", Why: m.String(),
				Advice: "If it does not end by itself, look at the log of the worker, and " + reach,
			})
		case !regrouping:
			list = append(list, Trouble{
				Kind: TroubleNoAnswer, What: "worker " + m.Worker + " has no partitions, and cannot be checked or reloaded from here", Why: m.Reason,
				Advice: "If it has just joined, wait until the other workers have handed partitions over. Otherwise see whether it still runs, and " + reach +
					". Meanwhile, send it SIGHUP when the module changes",
			})
		}
		told[m.Worker] = true
	}
	return list
}

// standbyTroubles tells that there are too few workers for the copies that the module wants. Under dev there is always one.
func standbyTroubles(a *control.Application, workers int) []Trouble {
	if workers == 0 || workers > a.StandbyReplicas || a.DevelopmentBroker != "" {
		return nil
	}
	return []Trouble{{
		Kind:   TroubleNoStandby,
		What:   fmt.Sprintf("standbyReplicas: %d needs %d workers, and %s", a.StandbyReplicas, a.StandbyReplicas+1, counted(workers, "runs", "run")),
		Advice: "Start the missing workers, or lower standbyReplicas; without a standby, a takeover has to read the whole changelog",
	}}
}

// AdviceSameModule is for workers of one version whose modules differ.
const AdviceSameModule = "Give all workers the same module files, then run statefun-kafka reload"

// differingModules tells of workers that run another module than the first one. Their checksums do not show that, because each worker may have
// addresses and files of its own. What only their environments make different is meant so, and no reload would change it.
func (s *Server) differingModules(ctx context.Context, modules []control.Module) (troubles []Trouble) {
	differs := func(m control.Module) bool {
		return m.Version != modules[0].Version && m.Template != modules[0].Template
	}
	if !slices.ContainsFunc(modules, differs) {
		return nil
	}
	parts, missing, _ := ask(ctx, s, list(Prefix+"/application").to(whoAnswers), s.application) // only a forwarded request can fail
	if len(parts) < len(modules) {
		troubles = missingTroubles(missing)
	}
	if len(parts) == 0 {
		return troubles
	}
	slices.SortFunc(parts, func(a, b part[control.Application]) int { return strings.Compare(a.worker, b.worker) })
	first := &parts[0]
	for i := range parts[1:] {
		other := &parts[i+1]
		if keys := differences(first.list, other.list); len(keys) > 0 {
			why := "they differ in " + strings.Join(keys[:min(len(keys), 5)], ", ")
			advice := AdviceSameModule
			if first.list.Version != other.list.Version {
				advice = "Finish the upgrade, because their versions may have other defaults. If that does not end it, " +
					"give all workers the same module files, then run statefun-kafka reload"
			}
			troubles = append(troubles, Trouble{
				Kind: TroubleModulesDiffer, What: fmt.Sprintf("the workers %s and %s run different modules", first.worker, other.worker),
				Why: why, Advice: advice,
			})
		}
	}
	return troubles
}

// differences are the keys in which the modules of two workers differ. Another version of the program may print keys that this one does not know.
func differences(a, b control.Application) (keys []string) {
	left, right := sharedSettings(a.Module), sharedSettings(b.Module)
	both := maps.Clone(left)
	maps.Copy(both, right)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if left[key] != right[key] && (a.Version == b.Version || left[key] != "" && right[key] != "") {
			keys = append(keys, key)
		}
	}
	return keys
}

// ownKeys are the keys of a module that depend on a worker's machine.
var ownKeys = []string{
	"brokers", "address", "properties", "listen", "tokens", "tls_cert", "tls_key", "trust_cacerts", "client_cert", "client_key", "client_key_password",
	"readBudget", "stateCache",
}

// sharedSettings are the values of a module that all workers are to have in common, by the part and the path of their key. The text is as
// module.Module.YAML prints it: one key or item on each line, nested by indentation, and a document in a comment if it is of the legacy format.
func sharedSettings(text string) map[string]string {
	all := map[string]string{}
	for _, document := range strings.Split(text, "---\n")[1:] {
		var part string
		for path, value := range leaves(document) {
			key := strings.Join(path[1:], ".")
			switch {
			case path[0] == "kind":
				part = value
			case key == "id", key == "functions":
				part += " " + value
			}
			if !slices.ContainsFunc(path, func(name string) bool { return slices.Contains(ownKeys, name) }) && path[0] == "spec" {
				all[key+" of "+part] += value + "\n"
			}
		}
	}
	return all
}

// leaves are the values of a printed document, each with the keys that lead to it. A slash at the end of a URL is left out.
func leaves(document string) iter.Seq2[[]string, string] {
	return func(yield func([]string, string) bool) {
		var path []string
		var indents []int // of the keys in path
		for line := range strings.Lines(document) {
			line = strings.TrimPrefix(line, "# ")
			content := strings.TrimLeft(line, " -")
			indent := len(line) - len(content)
			depth, _ := slices.BinarySearch(indents, indent)
			path, indents = path[:depth], indents[:depth]
			value := strings.TrimSpace(content)
			if key, rest, isKey := strings.Cut(value+" ", ": "); isKey {
				path, indents, value = append(path, key), append(indents, indent), rest
			}
			value = strings.TrimRight(strings.Trim(value, `" `), "/")
			if len(path) > 0 && value != "" && !yield(path, value) {
				return
			}
		}
	}
}
