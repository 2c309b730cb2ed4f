package redact

import (
	"strings"
	"unicode/utf8"
)

// A Match says how much of a secret a text must have for that part to be hidden. The less it takes, the likelier an innocent text is changed.
type Match int

const (
	// Whole finds only the whole secret. It is for data, in which another key may begin as the secret does.
	Whole Match = iota
	// Truncated also finds a secret that was plainly cut off behind its middle. It is for errors that a program reads.
	Truncated
	// LongPieces finds each piece of 16 bytes, and the beginning of the secret at the end of the text. It is for errors that people read, if
	// the secret may be made of words that these errors have too.
	LongPieces
	// Beginning finds each piece of 16 bytes, and the first 8 bytes. From those it hides up to the next space or quote, which also covers a spelling
	// that this package does not know. It is for tokens in errors: a token that somebody has made up often has the name of its service in it.
	Beginning
	// Pieces is Beginning, and also finds each piece of 8 bytes. It is for passwords in errors that people read.
	Pieces
)

// The lengths, in bytes, from which a part of a secret is found.
const (
	longPiece  = 16
	shortPiece = 8
	pieceAtEnd = 4
)

// A span is the part text[from:to] of a text.
type span struct{ from, to int }

func find(text string, secrets []Secret) (found []span) {
	for _, s := range secrets {
		if s.Match == Whole && len(s.spellings) > 1 && !strings.Contains(text, s.common) {
			continue
		}
		for _, spelling := range s.spellings {
			found = s.Match.appendSpans(found, text, spelling)
		}
	}
	return found
}

func (m Match) appendSpans(found []span, text, spelling string) []span {
	found = appendWhole(found, text, spelling)
	switch m {
	case Truncated:
		return appendTruncated(found, text, spelling)
	case LongPieces:
		return appendAtEnd(appendPieces(found, text, spelling, longPiece), text, spelling)
	case Beginning:
		return appendWords(appendPieces(found, text, spelling, longPiece), text, spelling)
	case Pieces:
		return appendWords(appendPieces(found, text, spelling, shortPiece), text, spelling)
	}
	return found
}

func appendWhole(found []span, text, spelling string) []span {
	for at := index(text, spelling, 0); at >= 0; at = index(text, spelling, at+len(spelling)) {
		found = append(found, span{at, at + len(spelling)})
	}
	return found
}

func appendTruncated(found []span, text, spelling string) []span {
	least := max(longPiece, len(spelling)/2+1)
	if len(spelling) <= least {
		return found
	}
	for at := index(text, spelling[:least], 0); at >= 0; at = index(text, spelling[:least], at+least) {
		n := least
		for n < len(spelling) && at+n < len(text) && text[at+n] == spelling[n] && !hasEllipsis(text[at+n:]) {
			n++
		}
		// What ends between two words of the secret may be a part that is public, such as the id in "id:key".
		inWord := n < len(spelling) && isWord(rune(spelling[n-1])) && isWord(rune(spelling[n]))
		if rest := text[at+n:]; hasEllipsis(rest) || inWord && endsValue(rest) {
			found = append(found, span{at, at + n})
		}
	}
	return found
}

func hasEllipsis(rest string) bool {
	return strings.HasPrefix(rest, "...") || strings.HasPrefix(rest, "…")
}

// endsValue reports whether the rest of a text cannot be the rest of another key.
func endsValue(rest string) bool {
	return rest == "" || strings.ContainsAny(rest[:1], " \t\r\n\"',;)]<") || strings.HasPrefix(rest, `\"`)
}

func appendPieces(found []span, text, spelling string, size int) []span {
	for at := 0; len(spelling) > size && at+size <= len(text); at++ {
		if !strings.Contains(spelling, text[at+size-2:at+size]) {
			at += size - 2 // no piece has these two bytes, which saves most of the work on a long page
		} else if strings.Contains(spelling, text[at:at+size]) {
			found = append(found, span{characterStart(text, at), characterEnd(text, at+size)})
		}
	}
	return found
}

func appendAtEnd(found []span, text, spelling string) []span {
	for n := min(len(spelling), longPiece); n >= pieceAtEnd; n-- {
		if strings.HasSuffix(text, spelling[:n]) {
			return append(found, span{len(text) - n, len(text)})
		}
	}
	return found
}

// appendWords finds what begins as the secret does, up to the next space or quote.
func appendWords(found []span, text, spelling string) []span {
	if len(spelling) < shortPiece {
		return found
	}
	for at := index(text, spelling[:shortPiece], 0); at >= 0; {
		to := at + shortPiece
		for to < len(text) && text[to] != ' ' && text[to] != '"' {
			to++
		}
		found = append(found, span{at, to})
		at = index(text, spelling[:shortPiece], to)
	}
	return found
}

// index is strings.Index from an offset on.
func index(text, part string, from int) int {
	if at := strings.Index(text[from:], part); at >= 0 {
		return from + at
	}
	return -1
}

// characterStart moves an offset that is inside of a character to the character's start.
func characterStart(text string, at int) int {
	for at > 0 && at < len(text) && !utf8.RuneStart(text[at]) {
		at--
	}
	return at
}

// characterEnd moves an offset that is inside of a character to the character's end.
func characterEnd(text string, at int) int {
	for at < len(text) && !utf8.RuneStart(text[at]) {
		at++
	}
	return at
}
