package cli

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mars/internal/sys/lists"
)

// source is this package with resolved names. Those of imported packages stay unresolved.
type source struct {
	set   *token.FileSet
	files []*ast.File
	info  types.Info
	pkg   *types.Package
	decls map[types.Object]ast.Node // of functions and variables
}

func readSource(t *testing.T, mutation *strings.Replacer) *source {
	s := &source{set: token.NewFileSet(), decls: map[types.Object]ast.Node{},
		info: types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}}
	names, err := filepath.Glob("*.go")
	must(t, err)
	for _, name := range lists.Filter(names, func(name string) bool { return !strings.HasSuffix(name, "_test.go") }) {
		text, err := os.ReadFile(name)
		must(t, err)
		file, err := parser.ParseFile(s.set, name, mutation.Replace(string(text)), parser.SkipObjectResolution)
		must(t, err)
		s.files = append(s.files, file)
	}
	s.pkg, _ = (&types.Config{Error: func(error) {}}).Check("adm", s.set, s.files, &s.info)
	for _, file := range s.files {
		for node := range ast.Preorder(file) {
			switch d := node.(type) {
			case *ast.FuncDecl:
				s.decls[s.info.Defs[d.Name]] = d
			case *ast.ValueSpec:
				s.decls[s.info.Defs[d.Names[0]]] = d
			}
		}
	}
	return s
}

var optionVariable = regexp.MustCompile(`^opt[A-Z]`)

// optionsOf returns the variables of options that some code refers to, also through functions and variables.
func (s *source) optionsOf(todo ...ast.Node) map[string]bool {
	// These list or start commands, and are no part of an action.
	frame := []string{"groups", "macroVerb", "ownOptions", "allCommands", "start", "Run"}
	found, seen := map[string]bool{}, map[ast.Node]bool{nil: true}
	for ; len(todo) > 0; todo = todo[1:] {
		if seen[todo[0]] {
			continue
		}
		seen[todo[0]] = true
		for node := range ast.Preorder(todo[0]) {
			switch id, ok := node.(*ast.Ident); {
			case !ok || slices.Contains(frame, id.Name) || s.info.Uses[id] == nil:
			case optionVariable.MatchString(id.Name) && id.Name != "optRes":
				found[id.Name] = true
			default:
				todo = append(todo, s.decls[s.info.Uses[id]])
			}
		}
	}
	return found
}

// untrueDeclarations compares the options of each verb with those that its action can read.
func (s *source) untrueDeclarations() (faults []string) {
	global := s.optionsOf(s.decls[s.pkg.Scope().Lookup("globalOptions")])
	for _, file := range s.files {
		for node := range ast.Preorder(file) {
			fields := fieldsOf(node)
			if fields["name"] == nil || (fields["run"] == nil && fields["each"] == nil) {
				continue
			}
			name := types.ExprString(fields["name"].(ast.Expr))
			declared, read := s.optionsOf(fields["options"]), s.optionsOf(fields["check"], fields["run"], fields["each"])
			for o := range read {
				if !declared[o] && !global[o] {
					faults = append(faults, fmt.Sprintf("%s reads %s, but does not declare it", name, o))
				}
			}
			read["optWatch"] = read["optWatch"] || fields["readOnly"] == nil // job.run then follows the copy
			for o := range declared {
				if !read[o] {
					faults = append(faults, fmt.Sprintf("%s declares %s, but does not read it", name, o))
				}
			}
		}
	}
	slices.Sort(faults)
	return faults
}

// fieldsOf returns the fields of a composite literal, or of the verb that a call of setVerb makes.
func fieldsOf(node ast.Node) map[string]ast.Node {
	if call, ok := node.(*ast.CallExpr); ok && types.ExprString(call.Fun) == "setVerb" {
		fields := fieldsOf(call.Args[2])
		if fields != nil {
			fields["name"], fields["each"] = call.Args[0], call.Args[1]
		}
		return fields
	}
	literal, ok := node.(*ast.CompositeLit)
	if !ok {
		return nil
	}
	fields := map[string]ast.Node{}
	for _, e := range literal.Elts {
		if pair, ok := e.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(pair.Key)] = pair.Value
		}
	}
	return fields
}

// Each command declares exactly the options that its action reads.
func TestDeclarationsAreTrue(t *testing.T) {
	s := readSource(t, strings.NewReplacer())
	if faults := s.untrueDeclarations(); len(faults) > 0 {
		t.Fatal(strings.Join(faults, "\n"))
	}
	for object := range s.decls {
		if strings.HasPrefix(object.Type().String(), "*adm.typedOption") && !optionVariable.MatchString(object.Name()) {
			t.Errorf("the name of the option %s must begin with opt, so that this test finds it", object.Name())
		}
	}
	mutant := readSource(t, strings.NewReplacer("optNoEncryption.of(s)", "optRepair.of(s)")).untrueDeclarations()
	for _, want := range []string{`"backup" reads optRepair, but does not declare it`, `"backup" declares optNoEncryption, but does not read it`} {
		if !slices.Contains(mutant, want) {
			t.Errorf("the faults of the mutant are %q, want: %s", mutant, want)
		}
	}
}

// The parser reads an option before it knows the command.
func TestOptionsOfOneNameAgree(t *testing.T) {
	shape := func(o *option) string {
		var value any
		if o.parse != nil {
			value, _ = o.parse("1", nil)
		}
		return fmt.Sprintf("%v %q %v %v %T %[5]v", o.needsValue(), o.implied, o.repeated, o.strict, value)
	}
	for _, v := range allVerbs() {
		for _, o := range v.options {
			if shape(o) != shape(findOption(o.name)) || globalOptions.find(o.name) != nil || v.options.find(o.name) != o {
				t.Errorf("--%s of %s conflicts with another option of that name", o.name, v.name)
			}
		}
	}
}

// Help, reference and completion list exactly the options whose values reach the command.
func TestListedOptionsAreEffective(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	all := lists.Filter(uses(allOptions(), ignoredOptions), func(o *option) bool { return globalOptions.find(o.name) == nil })
	for _, v := range allVerbs() {
		var reference strings.Builder
		referenceVerb(&reference, v)
		_, help, _ := strings.Cut(commandHelp(v), "\nOptions, ")
		offered := strings.Replace(r.complete(v.name, "--"), "ip-hosta", "ip-HOST", 1)
		for _, o := range all {
			values := optionValues{o.name: true}
			warnings, err := v.keepDeclared(values, nil)
			effective := err == nil && o.given(values)
			if err == nil && effective != (len(warnings) == 0) {
				t.Errorf("%s --%s: effective is %v, with the warnings %q", v.name, o.name, effective, warnings)
			}
			has := func(text, before string) bool {
				return slices.ContainsFunc([]string{" ", "=", "[", "`"}, func(end string) bool {
					return strings.Contains(text, before+"--"+o.name+end)
				})
			}
			if has(help, "\n  ") != effective || has(offered, "") != effective || (v.aliasOf == "" && has(reference.String(), "\n- `") != effective) {
				t.Errorf("%s --%s: effective is %v, unlike in one of these:\n%s\n%s\n%s", v.name, o.name, effective, help, offered, &reference)
			}
		}
	}
}

func TestOptionWithoutEffect(t *testing.T) {
	r := newRig(t, "hosta")
	r.use("pair")
	for _, c := range []struct {
		line, says string
		code       int
	}{
		{"delete-resource r0 -f -f --dry-run --backup-dir $DIR", "WARNING: --backup-dir has no effect on delete-resource\n", ExitDone},
		{"--ssh_port 22 role r0", "WARNING: --ssh-port has no effect on role\n", ExitDone},
		{"role r0 --at 1h", "WARNING: --at has no effect on role\n", ExitDone},
		{"archive key $DIR/keys --read", "WARNING: --read has no effect on archive key\n", ExitDone},
		{"delete-resource r0 -f --on hostb", "ERROR: delete-resource does not take --on\n", ExitUsage},
		{"restore --at 1h --help", "", ExitDone},
		{"--keep-backups=5 view-role r0", "", ExitDone},
	} {
		got := r.run(strings.Fields(c.line)...)
		if got.code != c.code || !strings.HasPrefix(got.err, c.says) || (c.says == "" && got.err != "") {
			t.Errorf("%s gives %+v, want exit code %d and %q", c.line, got, c.code, c.says)
		}
	}
}
