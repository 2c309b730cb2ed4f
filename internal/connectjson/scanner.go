package connectjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// A scanner moves through a payload, which is valid JSON.
type scanner struct {
	in   []byte
	at   int      // the next byte to look at
	path []string // to the value that has failed, the innermost name first
}

// next passes over white space and separators, and gives the byte behind them.
func (s *scanner) next() byte {
	for s.in[s.at] <= ' ' || s.in[s.at] == ',' || s.in[s.at] == ':' {
		s.at++
	}
	return s.in[s.at]
}

// quoted reads a string, and gives it with its quotes.
func (s *scanner) quoted() []byte {
	start := s.at
	for s.at++; s.in[s.at] != '"'; s.at++ {
		if s.in[s.at] == '\\' {
			s.at++
		}
	}
	s.at++
	return s.in[start:s.at]
}

// word reads a number, true, false or null.
func (s *scanner) word() []byte {
	start := s.at
	for s.at < len(s.in) && s.in[s.at] > ' ' && s.in[s.at] != ',' && s.in[s.at] != ']' && s.in[s.at] != '}' {
		s.at++
	}
	return s.in[start:s.at]
}

// withPath adds the field that has failed to an error.
func (s *scanner) withPath(err error) error {
	if len(s.path) == 0 {
		return err
	}
	slices.Reverse(s.path)
	return fmt.Errorf("field %.300s: %w", strings.Join(s.path, "."), err)
}

func unquote(quoted []byte) []byte {
	if bytes.IndexByte(quoted, '\\') < 0 {
		return quoted[1 : len(quoted)-1]
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is a valid string
	return []byte(text)
}
