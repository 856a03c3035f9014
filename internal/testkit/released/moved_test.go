package released

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// moved describes types that a package once declared, and that are now aliases for types of other packages. Programs
// compile as before, but apidiff reports them as different types.
type moved struct {
	old, today *types.Package
	names      []string
	api        map[string]*types.Package // all packages of today
}

// findRenamed returns the types that have got another name in their package, or have moved to an internal one, as pairs
// of new and old name: "q.New q.Old".
func findRenamed(today map[string]*types.Package) (names []string) {
	for path, p := range today {
		for _, name := range p.Scope().Names() {
			if tn, ok := p.Scope().Lookup(name).(*types.TypeName); ok && tn.IsAlias() {
				if now, ok := types.Unalias(tn.Type()).(*types.Named); ok && now.Obj().Pkg() != nil && (now.Obj().Pkg() == p || isInternal(now.Obj().Pkg().Path())) {
					names = append(names, now.Obj().Pkg().Path()+"."+now.Obj().Name()+" "+path+"."+name)
				}
			}
		}
	}
	return names
}

func findMoved(old *types.Package, api map[string]*types.Package) moved {
	m := moved{old: old, today: api[old.Path()], api: api}
	for _, name := range old.Scope().Names() {
		if was, ok := old.Scope().Lookup(name).(*types.TypeName); ok && !was.IsAlias() && isAlias(m.today, name) {
			m.names = append(m.names, name)
		}
	}
	return m
}

func isAlias(p *types.Package, name string) bool {
	tn, ok := p.Scope().Lookup(name).(*types.TypeName)
	return ok && tn.IsAlias()
}

var typeName = regexp.MustCompile(`(?:([\w/]+)\.)?(\w+)`)

// resolve replaces each name in a text that is an alias today by the type for which it stands.
func (m moved) resolve(text string) string {
	return withoutPlace(typeName.ReplaceAllStringFunc(text, func(name string) string {
		parts := typeName.FindStringSubmatch(name)
		if p := m.api[cmp.Or(parts[1], m.today.Path())]; p != nil && isAlias(p, parts[2]) {
			return types.TypeString(types.Unalias(p.Scope().Lookup(parts[2]).Type()), types.RelativeTo(m.today))
		}
		return name
	}))
}

var internalPlace = regexp.MustCompile(`mars/(\w+/)*internal/(\w+/)*`)

// joined gives one name to each internal type that a release has exposed in another package, or under another name, than today.
var joined = strings.NewReplacer(
	"/verifystate.", "/verifyreport.",
	"/logstate.State", "/planning.LogState",
	"/condition.", "/finding.",
	"/archivestatus.", "/finding.",
	"/autostatus.", "/finding.",
	"/paststatus.", "/finding.",
	"/poolstatus.", "/finding.",
	"/remotestatus.", "/finding.",
	"/rolestatus.", "/finding.",
	"/volumestatus.", "/finding.",
	"/agreed.", "/scrubsums.",
	"/lost.", "/badblocks.",
	"/lineage.Mark", "/lineage.LogPoint",
	"/planning.Intent", "/planning.MemberState",
	"/disk.Hold", "/disk.Freeze",
	"/disk.Evidence", "/disk.Fingerprint",
	"/disk.RegionTracker", "/disk.ChangeTracker",
)

// withoutPlace removes the directories of internal packages from a text. No program can name them, so they may move.
func withoutPlace(text string) string {
	return joined.Replace(internalPlace.ReplaceAllString(text, "mars/internal/"))
}

// same reports whether a message of apidiff is only about a moved type.
func (m moved) same(message string) bool {
	_, change, _ := strings.Cut(message, ": changed from ")
	from, to, ok := strings.Cut(change, " to ")
	return ok && m.resolve(from) == m.resolve(to)
}

// lost returns the fields and methods that the moved types lack.
func (m moved) lost() (changes []string) {
	was := func(t types.Type) string {
		return m.resolve(types.TypeString(types.Unalias(t), types.RelativeTo(m.old)))
	}
	is := func(t types.Type) string {
		return m.resolve(types.TypeString(types.Unalias(t), types.RelativeTo(m.today)))
	}
	for _, name := range m.names {
		old, today := m.old.Scope().Lookup(name).Type(), types.Unalias(m.today.Scope().Lookup(name).Type())
		lack := func(what string) {
			changes = append(changes, fmt.Sprintf("%s.%s: %s is missing or has another type", m.old.Path(), name, what))
		}
		fields, isStruct := old.Underlying().(*types.Struct)
		if !isStruct && was(old.Underlying()) != is(today.Underlying()) {
			lack(was(old.Underlying()))
		}
		for i := 0; isStruct && i < fields.NumFields(); i++ {
			f := fields.Field(i)
			now, _, _ := types.LookupFieldOrMethod(today, true, m.today, f.Name())
			if v, ok := now.(*types.Var); f.Exported() && (!ok || was(f.Type()) != is(v.Type())) {
				lack(f.Name())
			}
		}
		for method := range types.NewMethodSet(types.NewPointer(old)).Methods() {
			now, _, _ := types.LookupFieldOrMethod(today, true, m.today, method.Obj().Name())
			if f, ok := now.(*types.Func); method.Obj().Exported() && (!ok || was(method.Type()) != is(f.Type())) {
				lack(method.Obj().Name())
			}
		}
	}
	return changes
}

type only struct{ p *types.Package }

func (o only) Import(string) (*types.Package, error) { return o.p, nil }

// typeCheck returns the types of a package that has one file, and imports at most one package.
func typeCheck(t *testing.T, path, source string, imports *types.Package) *types.Package {
	t.Helper()
	f, err := parser.ParseFile(fset, path+".go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := (&types.Config{Importer: only{imports}}).Check(path, fset, []*ast.File{f}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// A type may move and get another name if it keeps its fields and methods.
func TestMoved(t *testing.T) {
	old := typeCheck(t, "m/p", "package p; type T struct { A int; B *T }; func (T) M(T) {}; type I interface { M(T) }; func F(T) {}", nil)
	for _, c := range []struct{ moved, lacks string }{
		{"type U struct { A int; B *U; c int }; func (*U) M(U) {}; type I interface { M(U) }", ""},
		{"type U struct { B *U }; func (U) M(U) {}; type I interface { M(U) }", "T: A"},
		{"type U struct { A string; B *U }; func (U) M(U) {}; type I interface { M(U) }", "T: A"},
		{"type U struct { A int; B *U }; type I interface { M(U) }", "T: M"},
		{"type U struct { A int; B *U }; func (U) M(U) {}; type I interface { M(U); N() }", "I: "},
	} {
		today := typeCheck(t, "m/p", `package p; import "m/q"; type (T = q.U; I = q.I); func F(T) {}`, typeCheck(t, "m/q", "package q; "+c.moved, nil))
		got := incompatible(map[string]*types.Package{"m/p": old}, map[string]*types.Package{"m/p": today})
		if (c.lacks == "" && len(got) > 0) || (c.lacks != "" && (len(got) != 1 || !strings.Contains(got[0], c.lacks))) {
			t.Errorf("%s: %q, want %q", c.moved, got, c.lacks)
		}
	}
}
