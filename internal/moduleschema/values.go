package moduleschema

import (
	"maps"
	"strings"
)

// The parser reads each scalar as text, and takes null for a missing key. So each value may be
// null, stand in quotes, or have a placeholder.
var (
	placeholder = object{"type": "string", "pattern": placeholderPattern}
	text        = object{"type": []string{"string", "number", "boolean", "null"}}
	textMap     = object{"type": []string{"object", "null"}, "additionalProperties": text}
	typeName    = scalar("Write namespace/name.", ".+/.+")
	boolean     = scalar("Write true or false.", anyCase("true|false"), "boolean")
	integer     = scalar("Write a whole number.", "[-+]?[0-9][0-9.eE+]*", "integer")
	percentage  = scalar("Write a share such as 5%.", "[-+0-9.eE]+ *%")
	size        = scalar("Write a whole number and a unit, such as 64mb.", anyCase("[0-9]+ *("+sizeUnits+")?"), "integer")
	duration    = scalar("Write a whole number and a unit, such as 30s.", anyCase("[0-9]+ *("+durationUnits+")?"), "integer")
	startType   = oneOf("group-offsets", "earliest", "latest", "specific-offsets", "date")
	offsetReset = wordsOr(anyCase("^(earliest|latest)$")+"|"+placeholderPattern, "earliest", "latest")

	// nested is the value of a key that only has other keys below it.
	nested object
)

const (
	placeholderPattern = `\$\{`
	sizeUnits          = "b|(k|m|g|t)(i?b)?|(kibi|mebi|gibi|tebi)?bytes"
	durationUnits      = "d(ays?)?|h(ours?)?|m|min(utes?)?|s(ecs?|econds?)?|(m|µ|μ|n)s|(milli|micro|nano)(second)?s?"
)

// scalar is a text of a pattern, or a value of the other types. Editors show the advice if the
// pattern does not match.
func scalar(advice, pattern string, otherTypes ...string) object {
	return object{
		"type":                append(otherTypes, "string", "null"),
		"pattern":             `^\s*(` + pattern + `)\s*$|` + placeholderPattern,
		"patternErrorMessage": advice,
	}
}

func atLeast(minimum int) object {
	s := maps.Clone(integer)
	s["minimum"] = minimum
	return s
}

func listOf(element object) object {
	return object{"type": []string{"array", "null"}, "items": element}
}

func anyOf(choices ...object) object { return object{"anyOf": choices} }

func oneOf(words ...string) object { return wordsOr(placeholderPattern, words...) }

// format is a key or value format. The parser also takes synonyms and the classes of Kafka's Java
// client, in any case, so only a misspelt word in lower case is refused here.
func format(words ...string) object {
	const otherSpellings = `[A-Z.\s]|(serializer|converter)$|^(string|utf-?8|integer|bigint|hexadecimal|bytearray)$|`
	return wordsOr(otherSpellings+placeholderPattern, words...)
}

// wordsOr lets editors offer the words, and also passes what matches the pattern.
func wordsOr(pattern string, words ...string) object {
	return anyOf(object{"enum": words}, object{
		"type": []string{"string", "null"}, "pattern": pattern, "patternErrorMessage": "Write one of: " + strings.Join(words, ", ") + ".",
	})
}

// anyCase lets each letter of a pattern match in both cases, for which JSON Schema has no flag.
func anyCase(pattern string) string {
	var b strings.Builder
	for _, c := range pattern {
		if 'a' <= c && c <= 'z' {
			b.WriteString(string([]rune{'[', c, c - 'a' + 'A', ']'}))
		} else {
			b.WriteRune(c)
		}
	}
	return b.String()
}
