package habits

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"strings"
)

// This file finds and reads a package, and says what its names stand for.

// A source is a package. The types of its imports are unknown, so those are told by their names.
type source struct {
	files       *token.FileSet
	pkg         *types.Package // nil if the package cannot be read
	info        types.Info
	functions   []*ast.FuncDecl
	code        map[types.Object]*ast.FuncDecl
	fields      map[types.Object]*ast.Field // of structs, and parameters
	madeBy      map[types.Object]ast.Expr   // the function whose result a declaration gives to a variable
	typeOf      map[types.Object]ast.Expr   // the type that a declaration gives to a variable
	overwritten map[types.Object]bool
	intended    map[string]bool // by FILE:LINE
}

var moduleLine = regexp.MustCompile(`(?m)^module\s+"?([^\s"]+)`)

// locate finds a file by the name that the compiler has given it. With -trimpath, that name begins with
// the path of the module, within which go test and dev run.
func locate(compiled string) (file string, isThere bool) {
	file = strings.TrimPrefix(compiled, "command-line-arguments/") // as after go run main.go
	for dir, err := os.Getwd(); err == nil && !filepath.IsAbs(file); dir = filepath.Dir(dir) {
		text, _ := os.ReadFile(filepath.Join(dir, "go.mod")) // Most folders have none.
		if module := moduleLine.FindSubmatch(text); module != nil {
			if within, is := strings.CutPrefix(file, string(module[1])+"/"); is {
				file = filepath.Join(dir, within)
			}
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	_, err := os.Stat(file)
	return file, err == nil
}

// readPackageOf reads the package that a file belongs to.
func readPackageOf(own string) *source {
	s := &source{files: token.NewFileSet(), code: map[types.Object]*ast.FuncDecl{}, fields: map[types.Object]*ast.Field{}, intended: map[string]bool{}}
	s.madeBy, s.typeOf, s.overwritten = map[types.Object]ast.Expr{}, map[types.Object]ast.Expr{}, map[types.Object]bool{}
	first := s.parse(own)
	if first == nil {
		return s
	}
	files, dir := []*ast.File{first}, filepath.Dir(own)
	entries, _ := os.ReadDir(dir) // One file is better than none.
	for _, entry := range entries {
		name := entry.Name()
		if name == filepath.Base(own) || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") && !strings.HasSuffix(own, "_test.go") {
			continue
		}
		if isBuilt, _ := build.Default.MatchFile(dir, name); isBuilt {
			if file := s.parse(filepath.Join(dir, name)); file != nil && file.Name.Name == first.Name.Name {
				files = append(files, file)
			}
		}
	}
	s.info = types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
	// Each use of an import is an error, after which the check goes on.
	s.pkg, _ = (&types.Config{Importer: emptyImports{}, Error: func(error) {}}).Check(first.Name.Name, s.files, files, &s.info)
	for _, file := range files {
		if !ast.IsGenerated(file) {
			s.index(file)
		}
	}
	return s
}

// neighbour reads an imported package of the module within which the program runs, or returns nil.
func neighbour(importPath string) *source {
	for _, whole := range []string{importPath, ownModule + importPath} {
		dir, _ := locate(whole + "/")
		if p, err := build.Default.ImportDir(dir, 0); filepath.IsAbs(dir) && err == nil && len(p.GoFiles) > 0 {
			if other := readPackageOf(filepath.Join(dir, p.GoFiles[0])); other.pkg != nil {
				return other
			}
		}
	}
	return nil
}

func (s *source) parse(name string) *ast.File {
	text, err := os.ReadFile(name)
	if err != nil {
		return nil
	}
	file, err := parser.ParseFile(s.files, name, text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil
	}
	for i, line := range strings.Split(string(text), "\n") {
		if before, _, has := strings.Cut(line, intended); has && strings.TrimSpace(before) == "" {
			s.intended[name+":"+strconv.Itoa(i+2)] = true
		} else if has {
			s.intended[name+":"+strconv.Itoa(i+1)] = true
		}
	}
	return file
}

func (s *source) index(file *ast.File) {
	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.FuncDecl:
			if object := s.info.Defs[n.Name]; n.Body != nil && object != nil {
				s.functions, s.code[object] = append(s.functions, n), n
			}
		case *ast.ValueSpec:
			s.indexValues(n)
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				s.overwritten[s.object(target)] = true
			}
		case *ast.Field:
			for _, name := range n.Names {
				s.fields[s.info.Defs[name]] = n
			}
		}
	}
	delete(s.fields, nil) // It stands for all names that the check has left unknown.
}

func (s *source) indexValues(n *ast.ValueSpec) {
	for _, name := range n.Names {
		if variable := s.info.Defs[name]; variable != nil {
			s.typeOf[variable] = n.Type
		}
	}
	for i, value := range n.Values {
		if call, is := value.(*ast.CallExpr); is && len(n.Values) == len(n.Names) && s.info.Defs[n.Names[i]] != nil {
			s.madeBy[s.info.Defs[n.Names[i]]] = call.Fun
		}
	}
}

type emptyImports struct{}

// Import implements types.Importer.
func (emptyImports) Import(importPath string) (*types.Package, error) {
	p := types.NewPackage(importPath, path.Base(strings.TrimSuffix(importPath, "/v2")))
	p.MarkComplete()
	return p, nil
}

const ownModule = "github.com/statefun-kafka/statefun-kafka/"

// imported returns a name of another package, such as time.Now, sf.Map or sf/workflow.Context, or else "".
func (s *source) imported(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return s.imported(e.X)
	case *ast.IndexExpr:
		return s.imported(e.X)
	case *ast.IndexListExpr:
		return s.imported(e.X)
	case *ast.SelectorExpr:
		if p, is := s.object(e.X).(*types.PkgName); is {
			return strings.TrimPrefix(p.Imported().Path(), ownModule) + "." + e.Sel.Name
		}
	}
	return ""
}

// object returns the variable, field or function that an expression names, or nil.
func (s *source) object(e ast.Expr) types.Object {
	switch e := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		return s.object(e.Sel)
	case *ast.Ident:
		switch o := s.info.ObjectOf(e).(type) {
		case *types.Var:
			return o.Origin()
		case *types.Func:
			return o.Origin()
		default:
			return o
		}
	}
	return nil
}

// called returns what a call of another package's code calls: a function, or a method of a field or a
// parameter, such as sf.Map.Get. For a method, it also returns that field.
func (s *source) called(e ast.Node) (name string, on types.Object) {
	call, isCall := e.(*ast.CallExpr)
	if !isCall {
		return "", nil
	}
	if method, is := call.Fun.(*ast.SelectorExpr); is {
		if on := s.object(method.X); s.fields[on] != nil {
			return s.imported(s.fields[on].Type) + "." + method.Sel.Name, on
		}
	}
	return s.imported(call.Fun), nil
}

func (s *source) stateTag(field types.Object) string {
	if f := s.fields[field]; f != nil && f.Tag != nil {
		tag, _ := strconv.Unquote(f.Tag.Value) // The parser has checked it.
		return reflect.StructTag(tag).Get("state")
	}
	return ""
}

func (s *source) takes(f *ast.FuncDecl, typeName string) bool {
	for _, parameter := range f.Type.Params.List {
		if s.imported(parameter.Type) == typeName {
			return true
		}
	}
	return false
}

// receiverName is the name of the type of which f is a method, or "".
func receiverName(f *ast.FuncDecl) string {
	if f.Recv != nil && len(f.Recv.List) == 1 {
		for node := range ast.Preorder(f.Recv.List[0].Type) {
			if name, is := node.(*ast.Ident); is {
				return name.Name
			}
		}
	}
	return ""
}
