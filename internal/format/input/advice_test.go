package input

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Hints, warnings and messages advise commands, which an administrator pastes into a shell of root. These tests read the
// sources, and demand that each value in such a command passes ShellWord, unless it is known to need no quotes.

var (
	// openCommand matches a text that ends inside a command. Punctuation before a blank ends a command.
	openCommand = regexp.MustCompile(`(?:\b(?:marsadm|systemctl|journalctl|kubectl|virsh|umount|losetup|lvextend|lvremove|chmod|chown|mkdir|rm|mv|` +
		`ping|fuser) |\b(?:marsd|mount|ls|ln|df|du|ss|cp|truncate) -)(?:[^.,;:()\n]|[.,:]\S)*[.,:]?$`)
	formatVerb = regexp.MustCompile(`%[-+# \d.]*(?:\[(\d+)\])?([a-zA-Z%])`)
)

// quoters are the functions whose result is safe in a command.
var quoters = []string{"ShellWord", "ShellWords", "DiskWords", "Itoa"}

// checkedNames are the variables, fields and functions that have the name of a node, resource or volume. The tree
// and the command line accept only names that need no quotes.
var checkedNames = strings.Fields(`r res Res Resource resource h host Host node Node m member Member primary Primary
	peer Peer Old Replaces volume Volume DeviceName`)

// plainValues is the file that lists the other expressions that need no quotes.
const plainValues = "internal/format/input/testdata/plain-values.txt"

// isPlain reports whether an expression is known to be safe in a command.
func isPlain(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return true
	case *ast.Ident:
		return slices.Contains(checkedNames, e.Name) || slices.Contains(quoters, e.Name)
	case *ast.SelectorExpr:
		return isPlain(e.Sel)
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "string" {
			return isPlain(e.Args[0])
		}
		return isPlain(e.Fun)
	}
	return false
}

// operands returns the parts of a concatenation.
func operands(e ast.Expr) []ast.Expr {
	if sum, ok := e.(*ast.BinaryExpr); ok && sum.Op == token.ADD {
		return append(operands(sum.X), operands(sum.Y)...)
	}
	return []ast.Expr{e}
}

// concatenate returns the text of an expression with one word for each value, and the values that are inside commands.
func concatenate(e ast.Expr) (text string, inCommands []ast.Expr) {
	for _, part := range operands(e) {
		if literal, ok := part.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			unquoted, _ := strconv.Unquote(literal.Value) // the parser has checked it
			text += unquoted
			continue
		}
		if openCommand.MatchString(text) {
			inCommands = append(inCommands, part)
		}
		text += "VALUE"
	}
	return text, inCommands
}

// formatted returns the arguments that a format puts into commands as text.
func formatted(format string, args []ast.Expr) (inCommands []ast.Expr) {
	number := 0
	for _, match := range formatVerb.FindAllStringSubmatchIndex(format, -1) {
		verb := format[match[4]:match[5]]
		if verb == "%" {
			continue
		}
		number++
		if match[2] >= 0 {
			number, _ = strconv.Atoi(format[match[2]:match[3]])
		}
		isText := strings.Contains("svq", verb)
		if isText && number <= len(args) && openCommand.MatchString(format[:match[0]]) {
			inCommands = append(inCommands, args[number-1])
		}
	}
	return inCommands
}

// unquotedValues returns the expressions that a file puts into commands, and that are not known to be safe. source is as
// for parser.ParseFile.
func unquotedValues(t *testing.T, name string, source any) (found []string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	var values []ast.Expr
	for node := range ast.Preorder(file) {
		switch node := node.(type) {
		case *ast.BinaryExpr:
			_, inCommands := concatenate(node)
			values = append(values, inCommands...)
		case *ast.CallExpr:
			for i, arg := range node.Args {
				format, _ := concatenate(arg)
				values = append(values, formatted(format, node.Args[i+1:])...)
			}
		}
	}
	for _, value := range slices.DeleteFunc(values, isPlain) {
		found = append(found, types.ExprString(value))
	}
	slices.Sort(found)
	return slices.Compact(found)
}

func TestAdviceQuotesItsValues(t *testing.T) {
	t.Chdir("../../..")
	list, err := os.ReadFile(plainValues)
	if err != nil {
		t.Fatal(err)
	}
	exceptions := strings.Split(string(list), "\n")
	check := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
			return err
		}
		for _, value := range unquotedValues(t, name, nil) {
			if line := filepath.Base(name) + " " + value; !slices.Contains(exceptions, line) {
				t.Errorf("%s puts %s into a command: quote it with input.ShellWord, or list it in %s", name, value, plainValues)
			}
		}
		return nil
	}
	for _, dir := range []string{"cluster", "cmd", "device", "internal/format", "internal/storage", "internal/sys", "logfile", "symlinktree", "transport"} {
		if err := filepath.WalkDir(dir, check); err != nil {
			t.Fatal(err)
		}
	}
}

// Negative control: the test above finds each way to put a value into a command, and no value outside of one.
func TestUnquotedValuesAreFound(t *testing.T) {
	for expression, want := range map[string]string{
		`fmt.Sprintf("run: marsadm backup %s %s", s.Res, target)`:          "target",
		`s.Warn("%s is 100%% full: "+"marsadm restore %[1]q", o.Path)`:     "o.Path",
		`fmt.Sprintf("marsadm archive list s3://%v.%s", bucket, domain)`:   "bucket domain",
		`"marsadm set-disk " + string(r) + " " + disk`:                     "disk",
		`"first umount " + point`:                                          "point",
		`fmt.Sprintf("marsadm backup %s %s", r, input.ShellWord(target))`:  "",
		`fmt.Sprintf("%s: marsadm resize r0 %d; see %s", path, size, log)`: "",
	} {
		found := unquotedValues(t, "sample.go", "package sample; var hint = "+expression)
		if got := strings.Join(found, " "); got != want {
			t.Errorf("%s has the unquoted values %q, want %q", expression, got, want)
		}
	}
}
