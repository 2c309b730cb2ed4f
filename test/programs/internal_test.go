package programs

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestEachInternalTypeInAPublicAPIHasAPublicName follows all that the public packages export, through fields, methods and parameters. A program
// that gets a value of a type must be able to name the type, and a deprecated name does not count.
func TestEachInternalTypeInAPublicAPIHasAPublicName(t *testing.T) {
	shown, named := reached{}, map[*types.TypeName]bool{}
	for _, p := range load(t, public) {
		for _, name := range slices.DeleteFunc(p.Scope().Names(), func(name string) bool { return !token.IsExported(name) }) {
			object := p.Scope().Lookup(name)
			shown.follow(object.Type(), p.Name()+"."+name)
			if of, is := types.Unalias(object.Type()).(*types.Named); is && isTypeName(object) {
				named[of.Obj()] = true
			}
		}
	}
	maps.DeleteFunc(shown, func(of *types.TypeName, _ string) bool {
		return !strings.HasPrefix(of.Pkg().Path(), modulePath+"internal/")
	})
	if len(shown) == 0 {
		t.Error("no internal type was found, not even TypeName")
	}
	for of, way := range shown {
		if !named[of] {
			t.Errorf("%s shows %s, which programs cannot name: declare an alias in a public package", way, of.Type())
		}
	}
}

func isTypeName(object types.Object) bool {
	_, is := object.(*types.TypeName)
	return is
}

// load reads the types of packages from what the compiler has made of them.
func load(t *testing.T, folders []string) (packages []*types.Package) {
	t.Helper()
	command := []string{"go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, folder := range folders {
		command = append(command, modulePath+folder)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(run(t, root, nil, command...)) {
		importPath, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[importPath] = file
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(importPath string) (io.ReadCloser, error) { return os.Open(compiled[importPath]) })
	for _, folder := range folders {
		p, err := from.Import(modulePath + folder)
		must(t, err)
		packages = append(packages, p)
	}
	return packages
}

// reached has the types of this module that a program can come to, each with one way to it.
type reached map[*types.TypeName]string

func (r reached) follow(of types.Type, way string) {
	switch of := types.Unalias(of).(type) {
	case *types.Named:
		r.followNamed(of, way)
	case *types.Map:
		r.follow(of.Key(), way)
		r.follow(of.Elem(), way)
	case interface{ Elem() types.Type }: // pointers, slices, arrays and channels
		r.follow(of.Elem(), way)
	case *types.Struct:
		r.followFields(of, way)
	case *types.Signature:
		r.followConstraints(of.TypeParams(), way)
		for _, v := range slices.Concat(slices.Collect(of.Params().Variables()), slices.Collect(of.Results().Variables())) {
			r.follow(v.Type(), way)
		}
	case *types.Interface:
		r.followMethods(of, way)
		for embedded := range of.EmbeddedTypes() {
			r.follow(embedded, way)
		}
	case *types.Union:
		for term := range of.Terms() {
			r.follow(term.Type(), way)
		}
	}
}

func (r reached) followNamed(of *types.Named, way string) {
	for argument := range of.TypeArgs().Types() {
		r.follow(argument, way)
	}
	name := of.Obj()
	if r[name] != "" || name.Pkg() == nil || !strings.HasPrefix(name.Pkg().Path(), modulePath) {
		return
	}
	r[name] = way
	r.followConstraints(of.TypeParams(), way)
	r.follow(of.Origin().Underlying(), way)
	r.followMethods(types.NewPointer(of.Origin()), way)
}

func (r reached) followConstraints(parameters *types.TypeParamList, way string) {
	for parameter := range parameters.TypeParams() {
		r.follow(parameter.Constraint(), way)
	}
}

// followFields also follows an embedded field that is not exported, because it can have fields that are.
func (r reached) followFields(of *types.Struct, way string) {
	for field := range of.Fields() {
		if field.Exported() || field.Embedded() {
			r.follow(field.Type(), way+"."+field.Name())
		}
	}
}

func (r reached) followMethods(of types.Type, way string) {
	for method := range types.NewMethodSet(of).Methods() {
		if method.Obj().Exported() {
			r.follow(method.Obj().Type(), way+"."+method.Obj().Name())
		}
	}
}
