package moduleschema

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var write = flag.Bool("write", false, "write the tables of keys into the manual")

func markdownTable(rows []row) string {
	var b strings.Builder
	b.WriteString("| Key | Default | Meaning |\n|---|---|---|\n")
	for _, r := range rows {
		fmt.Fprintf(&b, "| `%s` | %s | %s |\n", strings.ReplaceAll(r.paths, " ", "`, `"), r.byDefault, r.meaning)
	}
	return b.String()
}

func TestTheTablesOfKeysAreCurrent(t *testing.T) {
	const path = "../../docs/reference/module.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, rows := range map[string][]row{
		"endpoint": endpointKeys, "ingress": ingressKeys, "record": recordKeys, "egress": egressKeys, "httpEgress": httpEgressKeys,
		"httpIngress": httpIngressKeys, "schedule": scheduleKeys, "login": loginKeys, "registry": registryKeys, "requires": requiresKeys,
		"application": applicationKeys, "recording": recordingKeys, "limit": limitKeys, "timers": timersKeys,
	} {
		mark := "<!-- Made from " + name + "Keys in internal/moduleschema -->\n\n"
		table, want := regexp.MustCompile(mark+`(\|.*\n)*`), mark+markdownTable(rows)
		if *write {
			page = table.ReplaceAllLiteral(page, []byte(want))
		}
		if string(table.Find(page)) != want {
			t.Errorf("the manual lacks the current table of %sKeys: change the rows here, and run go test ./internal/moduleschema -write", name)
		}
	}
	if *write {
		if err := os.WriteFile(path, page, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
