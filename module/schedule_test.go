package module

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAScheduleIsEnoughOfAnIngressAndHasDefaults(t *testing.T) {
	text := docOf(kindApplication, "spec", `id: shop, brokers: "kafka:9092"`) + docOf(kindSchedule, "spec", `id: shop/nightly, cron: " 0  3 * * 7", function: shop/report`)
	m := mustLoad(t, text+docOf(kindEndpointV2, "spec", `functions: shop/*, urlPathTemplate: "http://f/"`))
	want := Schedule{
		ID: TypeName{Namespace: "shop", Name: "nightly"}, Cron: "0 3 * * 7", Zone: "UTC", Function: TypeName{Namespace: "shop", Name: "report"},
		To: "nightly", Missed: MissedAll, Position: m.Schedules[0].Position,
	}
	if m.Schedules[0] != want || len(m.Warnings) > 0 {
		t.Errorf("got %+v, warnings %v", m.Schedules[0], m.Warnings)
	}
}

func TestProblemsOfSchedules(t *testing.T) {
	with := func(lines string) string {
		return "kind: " + kindSchedule + "\nspec:\n  id: shop/s\n  function: shop/f\n  " + lines + "\n"
	}
	const daily = "cron: 0 3 * * *\n  "
	var many strings.Builder
	for i := range mostSchedules {
		many.WriteString(docOf(kindSchedule, "spec", fmt.Sprintf(`id: shop/s%d, cron: "@daily", function: shop/f`, i)))
	}
	checkOwnProblems(t, map[string]string{
		with(""):                                            `own.yaml:2: spec: missing key "cron" (add a line such as cron: "30 2 * * *")`,
		with("cron: 0 0 3 * * ?"):                           `own.yaml:5: spec.cron: "0 0 3 * * ?" has 6 fields`,
		with("cron: 0 0 30 2 *"):                            `own.yaml:5: spec.cron: "0 0 30 2 *" never fires`,
		with(daily + "zone: Europe/Berln"):                  `own.yaml:6: spec.zone: "Europe/Berln" is not a time zone: write a name of the IANA database, as Europe/Berlin or UTC (did you mean "Europe/Berlin"?)`,
		with(daily + "zone: new york"):                      `own.yaml:6: spec.zone: "new york" is not a time zone: write a name of the IANA database, as Europe/Berlin or UTC (did you mean "America/New_York"?)`,
		with(daily + "zone: Local"):                         `own.yaml:6: spec.zone: "Local" can be another zone on each worker`,
		with(daily + "timeZone: UTC"):                       `own.yaml:6: spec: unknown key "timeZone" (write zone: Europe/Berlin)`,
		with(daily + "to: {time}"):                          `own.yaml:6: spec.to: must be text, found a map (put it in quotes, as to: "{time}"`,
		with(daily + `to: "a-{date}"`):                      `own.yaml:6: spec.to: "a-{date}" has other braces than those of {time}`,
		with(daily + `to: "a-{time"`):                       `own.yaml:6: spec.to: "a-{time" has other braces`,
		with(daily + "to: " + strings.Repeat("a", 1001)):    `own.yaml:6: spec.to: the id has 1001 bytes, and 1000 are allowed`,
		with(`cron: ["@daily"]`):                            `own.yaml:5: spec.cron: must be one expression, found a list (write cron: "30 2 * * *"`,
		with(daily + "missed: first"):                       `own.yaml:6: spec.missed: "first" is unknown: use last, all or none`,
		many.String():                                       `own.yaml:3000: the module has more than 1000 schedules`,
		docOf(kindSchedule, "override", "function: shop/*"): `own.yaml:3: override.function: "shop/*" is no function`,
		docOf(kindSchedule, "override", "function: bank/f"): `own.yaml:3: no endpoint serves function bank/f of schedule shop/nightly (the endpoints serve shop/*)`,
		docOf(kindSchedule, "spec", `id: shop/nightly, cron: "@daily", function: shop/f`): `own.yaml:3: schedule shop/nightly is declared twice, first at generated.yaml:21`,
	})
}

func TestAnExpressionThatYAMLMisreadsIsToldToBeQuoted(t *testing.T) {
	for _, expression := range []string{"* * * * *", "*/5 * * * *", "@daily", "*"} {
		for _, body := range []string{"spec:\n  id: shop/s\n  cron: %s\n  function: shop/f\n", "override:\n  paused: false\n  cron: %s\n"} {
			t.Run(expression, func(t *testing.T) {
				_, err := besideGenerated(t, "kind: "+kindSchedule+"\n"+fmt.Sprintf(body, expression))
				if got := problemLines(t, err); !strings.HasPrefix(got, "own.yaml:4: ") || !strings.Contains(got, `put the expression in quotes, as cron: "*/5 * * * *" or cron: "@daily"`) {
					t.Errorf("got %s", got)
				}
			})
		}
	}
}

// checkOwnWarnings expects exactly one warning of each text, with this beginning.
func checkOwnWarnings(t *testing.T, cases map[string]string) {
	t.Helper()
	for own, want := range cases {
		t.Run("", func(t *testing.T) {
			m, err := besideGenerated(t, own)
			if err != nil {
				t.Fatal(err)
			}
			if len(m.Warnings) != 1 || !strings.HasPrefix(m.Warnings[0].Error(), want) {
				t.Errorf("%sgot  %v\nwant %s", own, m.Warnings, want)
			}
		})
	}
}

func TestBothKindsOfDaysCauseAWarning(t *testing.T) {
	checkOwnWarnings(t, map[string]string{
		docOf(kindSchedule, "override", `cron: "0 3 1-7 * mon"`): `own.yaml:3: override.cron: "0 3 1-7 * mon" fires on its days of the month and also on`,
	})
}

func TestAProgramHasSchedulesFromAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "schedule.yaml")
	if err := os.WriteFile(file, []byte(docOf(kindSchedule, "spec", `id: shop/s, cron: "@daily", function: shop/f`)), 0o600); err != nil {
		t.Fatal(err)
	}
	e := DefaultEndpoint()
	e.Functions, e.Transport = Pattern{"shop", "f"}, DefaultTransport(TransportInProcess)
	m, err := Assemble([]string{file}, Parts{Endpoints: []Endpoint{e}}, Options{ApplicationID: "shop", Brokers: []string{"kafka:9092"}})
	if err != nil || len(m.Schedules) != 1 {
		t.Fatalf("%+v, %v", m, err)
	}
}
