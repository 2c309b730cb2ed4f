package yamlfile

import (
	"errors"
	"fmt"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// A module is checked for its shape before it is parsed: the parser's time and memory grow with the square of how deep a document
// is nested and of how many keys a map has, and each of its nodes keeps the whole path to it. All limits are far above any module.
const (
	deepest      = 100       // a module has 10 levels
	mostBefore   = 10        // anchors and tags before one value
	mostSigns    = 500_000   // of YAML in one document, which a token each may come from
	longestPaths = 256 << 20 // of all nodes of a document
	// leastExpanded is how much a small document may become when its aliases are replaced by what they stand for.
	leastExpanded = 100_000
)

// MostKeys bounds the keys of one map. A module has 30.
const MostKeys = 1_000

// errShape is of documents that are YAML and cannot be a module.
var errShape = errors.New("it cannot be a module")

// checkSigns bounds the tokens of a document before it has any.
func checkSigns(text []byte) error {
	signs := 0
	for _, c := range text {
		switch c {
		case ',', ':', '[', ']', '{', '}', '-', '?', '&', '*', '!', '#', '|', '>':
			signs++
		}
	}
	if signs > mostSigns {
		return fmt.Errorf("the document has more than %d values: %w", mostSigns/2, errShape)
	}
	return nil
}

// A level is a map or a list that the tokens so far have opened.
type level struct {
	flow, list bool
	column     int // of its entries, when it is not in brackets
	keys       int
	path, key  int // lengths: of the path to it, and of its last key
}

// shape follows the levels of a document.
type shape struct {
	levels []level
	paths  int
	before int // anchors and tags in a row
}

// checkShape refuses a document that would take the parser long.
func checkShape(tokens token.Tokens) error {
	var s shape
	for _, tk := range tokens {
		s.take(tk)
		top := s.top()
		s.paths += top.path + top.key
		switch {
		case len(s.levels) > deepest:
			return &shapeError{tk, fmt.Sprintf("is nested more than %d levels deep", deepest)}
		case s.before > mostBefore:
			return &shapeError{tk, fmt.Sprintf("value has more than %d anchors and tags", mostBefore)}
		case top.keys > MostKeys:
			return &shapeError{tk, fmt.Sprintf("is the map's key number %d", MostKeys+1)}
		case s.paths > longestPaths:
			return &shapeError{tk, "has too long keys above it"}
		}
	}
	return nil
}

// A shapeError says where a document stops to look like a module.
type shapeError struct {
	at   *token.Token
	what string
}

func (e *shapeError) Error() string { return fmt.Sprintf("this %s: %v", e.what, errShape) }
func (e *shapeError) Unwrap() error { return errShape }

func (s *shape) top() *level {
	if len(s.levels) == 0 {
		return &level{}
	}
	return &s.levels[len(s.levels)-1]
}

func (s *shape) open(l level) {
	const index = 8 // about the length of [123]
	top := s.top()
	l.path = top.path + top.key + index
	s.levels = append(s.levels, l)
}

func (s *shape) take(tk *token.Token) {
	switch {
	case tk.Type == token.AnchorType || tk.Type == token.TagType:
		s.before++
	case tk.Prev == nil || tk.Prev.Type != token.AnchorType: // else it is the anchor's name
		s.before = 0
	}
	switch tk.Type {
	case token.SequenceStartType, token.MappingStartType:
		s.open(level{flow: true})
	case token.SequenceEndType, token.MappingEndType:
		if s.top().flow {
			s.levels = s.levels[:len(s.levels)-1]
		}
	case token.SequenceEntryType, token.MappingKeyType:
		if !s.top().flow {
			s.entry(tk.Position.Column, true)
		}
	case token.MappingValueType:
		key := tk.Prev
		if key == nil {
			return
		}
		if !s.top().flow {
			s.entry(key.Position.Column, false)
		}
		if len(s.levels) > 0 {
			s.top().keys++
			s.top().key = len(key.Value)
		}
	}
}

// entry closes the levels that end before an entry at a column, and opens the one that begins with it. A list may stand at the
// column of the map that it is in.
func (s *shape) entry(column int, list bool) {
	for len(s.levels) > 0 && (s.top().column > column || s.top().column == column && s.top().list && !list) {
		s.levels = s.levels[:len(s.levels)-1]
	}
	if top := s.top(); len(s.levels) == 0 || top.column < column || top.list != list {
		s.open(level{column: column, list: list})
	}
}

// An expansion counts what a document consists of when its aliases are replaced.
type expansion struct {
	anchors anchors
	sizes   map[ast.Node]int // of the anchors' values; 0: it is being counted
	most    int
}

// checkAliases refuses a document whose aliases stand for far more than the document has, and one with an alias inside of what it
// stands for.
func (t Tree) checkAliases(bytes int) error {
	if len(t.anchors) == 0 {
		return nil
	}
	e := expansion{anchors: t.anchors, sizes: map[ast.Node]int{}, most: leastExpanded + bytes}
	size, err := e.size(t.Root)
	if err == nil && size > e.most {
		err = fmt.Errorf("its aliases stand for more than %d values: %w", e.most, errShape)
	}
	return err
}

func (e *expansion) size(n ast.Node) (int, error) {
	size := 1
	add := func(children ...ast.Node) error {
		for _, child := range children {
			more, err := e.size(child)
			if err != nil {
				return err
			}
			size = min(size+more, e.most+1) // no overflow
		}
		return nil
	}
	var err error
	switch v := n.(type) {
	case *ast.MappingNode:
		for _, pair := range v.Values {
			if err = add(pair.Value); err != nil {
				break
			}
		}
	case *ast.MappingValueNode:
		err = add(v.Value)
	case *ast.SequenceNode:
		err = add(v.Values...)
	case *ast.AnchorNode:
		err = add(v.Value)
	case *ast.TagNode:
		err = add(v.Value)
	case *ast.AliasNode:
		return e.alias(v)
	}
	return size, err
}

func (e *expansion) alias(a *ast.AliasNode) (int, error) {
	if a.Value == nil || a.Value.GetToken() == nil {
		return 1, nil
	}
	name := a.Value.GetToken().Value
	target, known := e.anchors[name]
	if !known || target == nil {
		return 1, nil
	}
	if size, counted := e.sizes[target]; counted {
		if size == 0 {
			return 0, fmt.Errorf("the alias *%.100s stands inside of what it stands for", name)
		}
		return size, nil
	}
	e.sizes[target] = 0
	size, err := e.size(target)
	e.sizes[target] = size
	return size, err
}
