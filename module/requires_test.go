package module

import (
	"slices"
	"strings"
	"testing"
)

func TestRequiredFeaturesAddUpAndArePrinted(t *testing.T) {
	m, err := besideGenerated(t, docOf(kindRequires, "spec", "features: [tombstones]")+docOf(kindRequires, "spec", "features: [tombstones, forget]"))
	if err != nil || !slices.Equal(m.Requires, []string{"forget", "tombstones"}) {
		t.Fatal(m, err)
	}
	if text, err := m.YAML(); err != nil || strings.Count(string(text), kindRequires) != 1 {
		t.Errorf("got %s, %v", text, err)
	}
}

func TestAnUnknownFeatureIsRefusedByName(t *testing.T) {
	checkOwnProblems(t, map[string]string{
		docOf(kindRequires, "spec", "features: [map-state, mirror]"): `own.yaml:3: spec.features[1]: this version of statefun-kafka lacks the feature "mirror"`,
		docOf(kindRequires, "spec", "features: forget"):              `own.yaml:3: spec.features: must be a list`,
	})
}
