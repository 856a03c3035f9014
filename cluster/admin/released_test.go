package admin_test

import (
	"flag"
	"fmt"
	"go/types"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"mars/internal/testkit/testutil"
)

var recordReleased = flag.Bool("record-released", false, "store today's interface, for a new release")

// A program that was written for the last release compiles with this package.
func TestReleasedAPI(t *testing.T) {
	loaded, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedTypes}, "mars/cluster/admin")
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatal("cannot load the package: ", err)
	}
	list := apiList{items: map[string]bool{}, listed: map[*types.TypeName]bool{}}
	scope := loaded[0].Types.Scope()
	for _, name := range scope.Names() {
		if object := scope.Lookup(name); object.Exported() {
			list.add(name, object.Type())
		}
	}
	testutil.CheckReleased(t, *recordReleased, list.items)
}

// apiList has the names of a package, and the fields and methods of all types that they lead to. It names no packages,
// so that a type can move.
type apiList struct {
	items  map[string]bool
	listed map[*types.TypeName]bool
}

func (l apiList) add(name string, t types.Type) { l.items[name+" "+l.describe(t)] = true }

// describe returns a type as text, without the names of parameters. It adds the members of each named type.
func (l apiList) describe(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		l.addMembers(t)
		return t.Obj().Name()
	case *types.Pointer:
		return "*" + l.describe(t.Elem())
	case *types.Slice:
		return "[]" + l.describe(t.Elem())
	case *types.Map:
		return fmt.Sprintf("map[%s]%s", l.describe(t.Key()), l.describe(t.Elem()))
	case *types.Signature:
		return fmt.Sprintf("func(%s) (%s)", l.describeAll(t.Params()), l.describeAll(t.Results()))
	}
	return types.TypeString(t, func(*types.Package) string { return "" })
}

func (l apiList) describeAll(tuple *types.Tuple) string {
	var list []string
	for v := range tuple.Variables() {
		list = append(list, l.describe(v.Type()))
	}
	return strings.Join(list, ", ")
}

func (l apiList) addMembers(t *types.Named) {
	object := t.Obj()
	isOurs := object.Pkg() != nil && strings.HasPrefix(object.Pkg().Path(), "mars/")
	if !isOurs || l.listed[object] {
		return
	}
	l.listed[object] = true
	for method := range types.NewMethodSet(types.NewPointer(t)).Methods() {
		if method.Obj().Exported() {
			l.add(object.Name()+"."+method.Obj().Name(), method.Type())
		}
	}
	fields, isStruct := t.Underlying().(*types.Struct)
	if !isStruct {
		return
	}
	for field := range fields.Fields() {
		if field.Exported() {
			l.add(object.Name()+"."+field.Name(), field.Type())
		}
	}
}
