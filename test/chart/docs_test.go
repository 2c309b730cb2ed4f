package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	helmCommand = regexp.MustCompile(`(?m)^helm (?:install|upgrade) greeter charts/statefun-kafka .*`)
	setting     = regexp.MustCompile(`--set (?:'([^']+)'|(\S+))`)
)

// What the manual sets has to exist, and to be enough.
func TestCommandsOfTheManualWork(t *testing.T) {
	found := 0
	for _, page := range []string{"docs/operate/kubernetes.md", "docs/operate/deploy.md", "docs/operate/upgrade.md", chartFolder + "/README.md"} {
		text, err := os.ReadFile(filepath.Join(root, page))
		if err != nil {
			t.Fatal(err)
		}
		for _, command := range helmCommand.FindAllString(strings.ReplaceAll(string(text), "\\\n", ""), -1) {
			found++
			var set []string
			for _, s := range setting.FindAllStringSubmatch(command, -1) {
				set = append(set, s[1]+s[2])
			}
			if _, err := tryInstall(t, set...); err != nil {
				t.Errorf("%s: %s: %v", page, command, err)
			}
		}
	}
	if found < 8 {
		t.Errorf("only %d commands were found", found)
	}
}

// Who sets up KEDA without the chart must get the same trigger.
func TestTheManualHasTheTriggerOfTheChart(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs/reference/admin-api.md"))
	if err != nil {
		t.Fatal(err)
	}
	url := regexp.MustCompile("`(http://[^`]+/backlog[^`]*)`").FindSubmatch(page)
	if url == nil {
		t.Fatal("docs/reference/admin-api.md has no URL for KEDA")
	}
	want := "url: " + strings.NewReplacer("SERVICE", "greeter-statefun-kafka", "NAMESPACE", "default").Replace(string(url[1])) + "\n"
	objects := install(t, "autoscaling.enabled=true", "admin.tokensSecret=greeter-admin")
	if text := objects["ScaledObject/greeter-statefun-kafka"].text; !strings.Contains(text, want) {
		t.Errorf("the ScaledObject has no %s%s", want, text)
	}
}

func TestRunbooksLeadToTheGivenCopyOfTheManual(t *testing.T) {
	for base, want := range map[string]string{"": "docs/", "https://git.example.com/docs/": "https://git.example.com/docs/"} {
		text := install(t, "prometheusRule.enabled=true", "prometheusRule.runbookBaseUrl="+base)["PrometheusRule/greeter-statefun-kafka"].text
		if !strings.Contains(text, "runbook_url: "+want+"operate/") || strings.Count(text, "runbook_url: "+want) != strings.Count(text, "- alert: ") {
			t.Errorf("not all runbooks begin with %s:\n%s", want, text)
		}
	}
}
