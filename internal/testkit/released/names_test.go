package released

import (
	"fmt"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// allowList has the exported names that no released version has.
const allowList = "testdata/allowed.txt"

// An exported name can never be removed, so each new one needs a line in the allow list.
func TestNewNames(t *testing.T) {
	today, allowed := exportedNames(currentAPI(t)), readAllowList(t)
	for _, pair := range findRenamed(currentAPI(t)) { // the list names a member of a moved type by the public alias
		now, alias, _ := strings.Cut(withoutPlace(pair), " ")
		for _, name := range allowed {
			if member, ok := strings.CutPrefix(name, alias+"."); ok && today[now+"."+member] {
				delete(today, now+"."+member)
				today[name] = true
			}
		}
	}
	for _, problem := range checkNames(today, releasedNames(t), allowed) {
		t.Error(problem)
	}
}

// Negative control: TestNewNames detects a new function in a real package.
func TestNewNamesDetectsFunction(t *testing.T) {
	got := checkNames(exportedNames(renamedDump(t)), exportedNames(currentAPI(t)), nil)
	if len(got) != 1 || !strings.HasSuffix(got[0], ":\nmars/logfile.Print") {
		t.Errorf("after renaming logfile.Dump to Print: %q", got)
	}
}

func TestExportedNames(t *testing.T) {
	const hidden = "package q; type U struct { A, b int; Next *U }; func (*U) M() {}"
	for _, c := range []struct{ name, source, want string }{
		{"empty package", "", ""},
		{"top level", "const C, c = 1, 2; var V, v int; func F() {}; func f() {}; type T int; type t int", "C F T V"},
		{"fields and methods", "type T struct { A, b int }; func (T) M() {}; func (*T) P() {}; func (T) m() {}", "T T.A T.M T.P"},
		{"interface", "type I interface { M(); m(); j }; type j interface { N() }", "I I.M I.N"},
		{"generic type", "type T[E any] struct { A E }; func (T[E]) M() {}", "T T.A T.M"},
		{"nested struct", "type T struct { A []struct{ B int } }", "T T.A T.A.B"},
		{"embedded exported type", "type T struct { E }; type E struct { A int }", "E E.A T T.E"},
		{"embedded unexported type", "type T struct { *e }; type e struct { A int }; func (e) M() {}", "T T.A T.M"},
		{"unexported result", "func F() map[int]*t { return nil }; type t struct { A int }", "F t.A"},
		{"unexported type that is not reachable", "type T struct { f t }; type t struct { A int }", "T"},
		{"alias of an exported type", "type T = E; type E struct { A int }", "E E.A T"},
		{"alias of an internal type", `import "mars/internal/q"; type T = q.U`, "T q.U.A q.U.M q.U.Next"},
		{"internal type as a parameter", `import "mars/internal/q"; func F(q.U) {}`, "F q.U.A q.U.M q.U.Next"},
	} {
		p := typeCheck(t, "mars/p", "package p; "+c.source, typeCheck(t, "mars/internal/q", hidden, nil))
		want := []string{"mars/p"}
		for name := range strings.FieldsSeq(c.want) {
			if strings.HasPrefix(name, "q.") {
				want = append(want, "mars/internal/"+name)
			} else {
				want = append(want, "mars/p."+name)
			}
		}
		slices.Sort(want)
		if got := slices.Sorted(maps.Keys(exportedNames(map[string]*types.Package{"mars/p": p}))); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", c.name, got, want)
		}
	}
}

func TestCheckNames(t *testing.T) {
	const leak = "mars/internal/q.U.A"
	if got := checkNames(nameSet{leak: true}, nil, []string{leak}); len(got) != 1 {
		t.Errorf("the allow list admits a member of an internal type: %q", got)
	}
	released, today := nameSet{"p": true, "p.Old": true}, nameSet{"p": true, "p.Old": true, "p.New": true, "q": true}
	for _, c := range []struct{ name, allowed, want string }{
		{"complete list", "p.New q", ""},
		{"new name", "q", "add these lines to " + allowListPath + ":\np.New"},
		{"new package", "p.New", "add these lines to " + allowListPath + ":\nq"},
		{"removed name", "p.Gone p.New q", "Remove these lines from " + allowListPath + ":\np.Gone"},
		{"released name", "p.New p.Old q", "Remove these lines from " + allowListPath + ":\np.Old"},
		{"wrong order", "q p.New", "p.New follows q"},
		{"repeated line", "p.New q q", "q follows q"},
	} {
		got := checkNames(today, released, strings.Fields(c.allowed))
		if (c.want == "" && len(got) > 0) || (c.want != "" && (len(got) != 1 || !strings.HasSuffix(got[0], c.want))) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

const (
	// offeredPackage is the only package that is meant for other programs.
	offeredPackage = "mars/cluster/admin"
	// notice stands in the comment of each other importable package.
	notice = "This package is not meant for other programs: use " + offeredPackage + ". Its exported names stay, so that programs written for a released version compile."
)

func TestPackageComments(t *testing.T) {
	for _, p := range importablePackages(t) {
		var comment string
		for _, file := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly|parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			comment += f.Doc.Text()
		}
		if p.PkgPath != offeredPackage && !strings.Contains(strings.Join(strings.Fields(comment), " "), notice) {
			t.Errorf("%s can be imported by other programs. Move a new package below internal/. The comment of a released package must say:\n%s", p.PkgPath, notice)
		}
	}
}

// allowListPath names the allow list in messages.
const allowListPath = "internal/testkit/released/" + allowList

// checkNames returns the differences between the allow list and the names that were added since the releases.
func checkNames(today, released nameSet, allowed []string) (problems []string) {
	var missing, stale []string
	for _, name := range slices.Sorted(maps.Keys(today)) {
		if !released[name] && isInternal(name) {
			problems = append(problems, "A public type leads to a new member of an internal type. Make it a function, or keep it unexported: "+name)
		} else if !released[name] && !slices.Contains(allowed, name) {
			missing = append(missing, name)
		}
	}
	for i, name := range allowed {
		if !today[name] || released[name] {
			stale = append(stale, name)
		}
		if i > 0 && name <= allowed[i-1] {
			problems = append(problems, fmt.Sprintf("Sort %s (LC_ALL=C sort -u): %s follows %s", allowListPath, name, allowed[i-1]))
		}
	}
	if len(missing) > 0 {
		problems = append(problems, "New exported names cannot be removed after a release. New code belongs below internal/, or stays unexported.\n"+
			"If the names must be public, add these lines to "+allowListPath+":\n"+strings.Join(missing, "\n"))
	}
	if len(stale) > 0 {
		problems = append(problems, "Allowed names no longer exist, or have been released. Remove these lines from "+allowListPath+":\n"+strings.Join(stale, "\n"))
	}
	return problems
}

// readAllowList returns the lines of the allow list, without comments and empty lines.
func readAllowList(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile(allowList)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			names = append(names, line)
		}
	}
	return names
}

func releasedNames(t *testing.T) nameSet {
	t.Helper()
	names := nameSet{}
	for _, file := range releases(t) {
		maps.Copy(names, exportedNames(read(t, file)))
	}
	for _, pair := range findRenamed(currentAPI(t)) { // the members of a moved type were released under its old name
		now, was, _ := strings.Cut(pair, " ")
		for name := range maps.Clone(names) {
			if member, ok := strings.CutPrefix(name, was+"."); ok && isInternal(now) {
				names[withoutPlace(now)+"."+member] = true
			}
		}
	}
	return names
}

// nameSet holds names of the forms PACKAGE, PACKAGE.Name and PACKAGE.Name.Member.
type nameSet map[string]bool

// exportedNames returns all names that another program can use. These include the exported members of unexported and
// internal types to which an exported name leads.
func exportedNames(api map[string]*types.Package) nameSet {
	w := nameWalk{nameSet{}, map[*types.Named]bool{}}
	for path, p := range api {
		w.names[path] = true
		for _, name := range p.Scope().Names() {
			w.add(path, p.Scope().Lookup(name))
		}
	}
	return w.names
}

type nameWalk struct {
	names nameSet
	seen  map[*types.Named]bool
}

// add adds obj if it is exported, and the names to which its type leads.
func (w nameWalk) add(prefix string, obj types.Object) {
	if obj.Exported() {
		w.names[prefix+"."+obj.Name()] = true
		w.addType(prefix+"."+obj.Name(), obj.Type())
	}
}

// addMembers adds the fields and methods of a type of this module, below the name of that type.
func (w nameWalk) addMembers(t *types.Named) {
	p := t.Obj().Pkg()
	if w.seen[t] || p == nil || !strings.HasPrefix(p.Path(), "mars/") {
		return
	}
	w.seen[t] = true
	name := withoutPlace(p.Path() + "." + t.Obj().Name())
	for m := range t.Methods() {
		w.add(name, m)
	}
	w.addType(name, t.Underlying())
}

// addType adds the members of t and of its parts. Members of a type without a name are added below prefix.
func (w nameWalk) addType(prefix string, t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		w.addMembers(t.Origin())
		for arg := range t.TypeArgs().Types() {
			w.addType(prefix, arg)
		}
	case *types.Struct:
		for f := range t.Fields() {
			w.add(prefix, f)
			if f.Embedded() && !f.Exported() {
				w.addPromoted(prefix, f.Type())
			}
		}
	case *types.Interface:
		for m := range t.Methods() {
			w.add(prefix, m)
		}
	case *types.Signature:
		for _, list := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range list.Variables() {
				w.addType(prefix, v.Type())
			}
		}
	case *types.Map:
		w.addType(prefix, t.Key())
		w.addType(prefix, t.Elem())
	case interface{ Elem() types.Type }: // pointer, slice, array, channel
		w.addType(prefix, t.Elem())
	}
}

// addPromoted adds the members of an unexported embedded type. Other programs know them as members of the outer type.
func (w nameWalk) addPromoted(outer string, t types.Type) {
	if p, ok := t.(*types.Pointer); ok {
		t = p.Elem()
	}
	if named, ok := types.Unalias(t).(*types.Named); ok {
		for m := range named.Methods() {
			w.add(outer, m)
		}
	}
	w.addType(outer, t.Underlying())
}
