package yamlfile

import (
	"errors"
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// A Tree is a parsed document. The lines of its nodes count from the beginning of the document.
type Tree struct {
	Root    ast.Node // nil for an empty document
	anchors anchors
}

// A Problem says why a document cannot be parsed.
type Problem struct {
	Line, Column  int // in the file
	Message, Hint string
	Misshapen     bool // the document is too deep or too large to be a module
}

// Parse returns the tree of the document, or else its problem.
func (d Document) Parse() (Tree, *Problem) {
	if isBlank(d.Text) {
		return Tree{}, nil
	}
	file, err := parseYAML(d.Text)
	if err != nil {
		return Tree{}, d.problem(err)
	}
	if len(file.Docs) == 0 {
		return Tree{}, nil
	}
	tree := Tree{Root: file.Docs[0].Body, anchors: anchors{}}
	ast.Walk(tree.anchors, tree.Root)
	if err := tree.checkAliases(len(d.Text)); err != nil {
		return Tree{}, d.problem(err)
	}
	return tree, nil
}

// problem finds the place of an error in the file, and a hint for that line.
func (d Document) problem(err error) *Problem {
	p := &Problem{Line: d.LinesBefore + 1, Column: 1, Message: "not YAML: " + err.Error(), Misshapen: errors.Is(err, errShape)}
	var syntax yaml.Error
	var misshapen *shapeError
	var where *token.Token
	switch {
	case errors.As(err, &syntax):
		p.Message, where = "not YAML: "+syntax.GetMessage(), syntax.GetToken()
	case errors.As(err, &misshapen):
		p.Message, where = err.Error(), misshapen.at
	case p.Misshapen:
		p.Message = err.Error()
	}
	if where != nil && where.Position != nil {
		p.Hint = pastedHint(d.Text, where.Position.Line)
		p.Line, p.Column = d.LinesBefore+where.Position.Line, where.Position.Column
	}
	return p
}

// parseYAML shields the caller from a panic of the parser, which would be one bad file stopping `validate`.
func parseYAML(text []byte) (tree *ast.File, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the parser gave up: %v", p)
		}
	}()
	if err := checkSigns(text); err != nil {
		return nil, err
	}
	tokens := lexer.Tokenize(string(text))
	if err := checkShape(tokens); err != nil {
		return nil, err
	}
	return parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
}

// anchors are the values of a document's anchors, by their names.
type anchors map[string]ast.Node

// Visit collects the anchors for ast.Walk.
func (all anchors) Visit(n ast.Node) ast.Visitor {
	if a, ok := n.(*ast.AnchorNode); ok && a.Name != nil && a.Name.GetToken() != nil {
		all[a.Name.GetToken().Value] = a.Value
	}
	return all
}

// MaxIndirection bounds aliases of aliases, so that one that points to itself ends.
const MaxIndirection = 16

// Resolve looks through anchors, aliases and tags; nil stands for an alias without an anchor and for null.
func (t Tree) Resolve(n ast.Node) ast.Node {
	for range MaxIndirection {
		switch v := n.(type) {
		case *ast.AnchorNode:
			n = v.Value
		case *ast.TagNode:
			n = v.Value
		case *ast.MappingKeyNode:
			n = v.Value
		case *ast.AliasNode:
			if v.Value == nil || v.Value.GetToken() == nil {
				return nil
			}
			n = t.anchors[v.Value.GetToken().Value]
		default:
			return n
		}
	}
	return nil
}
