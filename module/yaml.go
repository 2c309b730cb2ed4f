package module

import (
	"github.com/goccy/go-yaml/ast"

	"github.com/statefun-kafka/statefun-kafka/internal/yamlfile"
)

// parse returns the root of a document, false for a null document and for one that is not YAML.
func (r *reader) parse(file string, d yamlfile.Document) (root node, ok bool) {
	tree, problem := d.Parse()
	if problem != nil {
		r.misshapen = r.misshapen || problem.Misshapen
		r.report(Position{File: file, Line: problem.Line, Column: problem.Column}, problem.Message, problem.Hint)
		return node{}, false
	}
	root = node{r: r, source: &source{Tree: tree, file: file, linesBefore: d.LinesBefore}, yaml: tree.Resolve(tree.Root)}
	root.at = root.source.position(root.yaml, Position{File: file, Line: d.LinesBefore + 1, Column: 1})
	return root, !root.isNull()
}

// A source is where the nodes of one document come from.
type source struct {
	yamlfile.Tree
	file        string
	linesBefore int
	overrides   bool // the document has override in the place of spec
	// program is the line of a Go program for which the document stands; nil: it is in a file.
	program *Position
}

// position returns where a node begins, and the given place when that is not known.
func (s *source) position(n ast.Node, otherwise Position) Position {
	if s.program != nil {
		return *s.program
	}
	// The token of a mapping is its first colon; its first key is where people look.
	switch v := n.(type) {
	case *ast.MappingNode:
		if len(v.Values) > 0 && !v.IsFlowStyle {
			n = v.Values[0].Key
		}
	case *ast.MappingValueNode:
		n = v.Key
	}
	if n == nil || n.GetToken() == nil || n.GetToken().Position == nil {
		return otherwise
	}
	p := n.GetToken().Position
	return Position{File: s.file, Line: s.linesBefore + p.Line, Column: p.Column}
}
