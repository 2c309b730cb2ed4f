package schemas

import (
	"encoding/json"
	"slices"
)

// maxDefaults bounds the bytes that the defaults of a schema could come to. The parser writes them all out, and a default {} stands for
// those of its record: with two of them in each of 40 records it would never end.
const maxDefaults = 1 << 30

// boundDefaults gives a schema and its references as they are, or without defaults if those could be too large. Reading needs none.
func boundDefaults(text string, references []Reference) (string, []Reference) {
	all := append(slices.Clone(references), Reference{Text: text})
	trees, size, factor := make([]any, len(all)), 0, 1.0
	for i, r := range all {
		trees[i], _ = parseJSON([]byte(r.Text)) // the parser says what is wrong with it
		size, factor = size+len(r.Text), factor*growth(trees[i])
	}
	if float64(size)*factor <= maxDefaults {
		return text, references
	}
	for i, tree := range trees {
		dropDefaults(tree)
		if bare, err := json.Marshal(tree); err == nil && tree != nil {
			all[i].Text = string(bare)
		}
	}
	return all[len(references)].Text, all[:len(references)]
}

// growth is the most by which defaults multiply, which is if each record stands in all defaults of the next.
func growth(schema any) float64 {
	factor := 1.0
	switch s := schema.(type) {
	case []any: // the fields of a record, or the branches of a union
		records := 0
		for _, one := range s {
			factor *= growth(one)
			records += recordsInDefault(one)
		}
		factor *= float64(max(records, 1))
	case map[string]any:
		for _, key := range []string{"fields", "type", "items", "values"} {
			factor *= growth(s[key])
		}
	}
	return factor
}

// recordsInDefault counts what may be records in the default of a field.
func recordsInDefault(field any) int {
	f, _ := field.(map[string]any)
	n := objectsIn(f["default"])
	if t, _ := f["type"].(map[string]any); n > 0 && t["type"] == "map" && t["values"] != nil {
		n--
	}
	return n
}

func objectsIn(v any) (n int) {
	switch v := v.(type) {
	case []any:
		for _, item := range v {
			n += objectsIn(item)
		}
	case map[string]any:
		n++
		for _, member := range v {
			n += objectsIn(member)
		}
	}
	return n
}
