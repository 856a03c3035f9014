package cli

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	// mention is a command line, up to the first character that ends it in a shell or in a sentence.
	mention    = regexp.MustCompile("(?:^|[^\\w/.-])marsadm +((?:--[\\w=.-]+ +)*[a-z][^\n;|`,()<]*)")
	optionWord = regexp.MustCompile(`^\[?--([a-z][a-z0-9-]*[a-z0-9])(?:$|[=\].:])`)
	codeInPage = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
)

// proseAfterName has the words that follow the name of the program in a sentence.
var proseAfterName = strings.Fields("and choose chooses command drives exits for has ignores is moves on then to tries writes")

// wrongMentions returns the commands and options in a text that marsadm does not have.
func wrongMentions(text string) (wrong []string) {
	text = strings.ReplaceAll(text, " marsadm ", " ; marsadm ")
	for _, match := range mention.FindAllStringSubmatch(text, -1) {
		line, _, _ := strings.Cut(match[1], " -- ")
		line, _, _ = strings.Cut(line, ". ")
		words := strings.Fields(line)
		name := words[slices.IndexFunc(words, func(word string) bool { return !strings.HasPrefix(word, "--") })]
		name = strings.TrimRight(name, `.:"'`)
		isPattern := strings.ContainsAny(name, "%{$*") || strings.HasSuffix(name, "-") || name != strings.ToLower(name)
		if isPattern || slices.Contains(proseAfterName, name) {
			continue
		}
		v, err := verbOf(normalised{command: name})
		if err != nil {
			wrong = append(wrong, "no command "+name)
			continue
		}
		for _, word := range words {
			o := optionWord.FindStringSubmatch(word)
			if o != nil && slices.Concat(v.options, globalOptions, uses(optParallel)).find(o[1]) == nil && !strings.HasPrefix(o[1], "ip-") {
				wrong = append(wrong, fmt.Sprintf("%s has no option --%s", name, o[1]))
			}
		}
	}
	return wrong
}

// textsOf returns the parts of a file in which a user finds commands to type.
func textsOf(t *testing.T, path string) (texts []string) {
	switch {
	case strings.HasSuffix(path, ".md") && !strings.HasSuffix(path, "DIFFERENCES.md") && !strings.HasSuffix(path, "CONTRIBUTING.md"):
		page, err := os.ReadFile(path)
		must(t, err)
		for _, code := range codeInPage.FindAllString(string(page), -1) {
			if !strings.HasPrefix(code, "```") {
				code = strings.Join(strings.Fields(code), " ") // a span can continue on the next line
			}
			texts = append(texts, code)
		}
	case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		must(t, err)
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text, _ := strconv.Unquote(literal.Value)
				texts = append(texts, text)
			}
		}
	case strings.HasSuffix(path, ".yml") || strings.HasSuffix(path, ".yaml") || strings.HasSuffix(path, ".html"):
		content, err := os.ReadFile(path)
		must(t, err)
		texts = append(texts, string(content))
	}
	return texts
}

// Each command in a hint, an action or a page exists, with its options.
func TestMentionedCommandsExist(t *testing.T) {
	const project = "../../.."
	mentions := 0
	must(t, filepath.WalkDir(project, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isHidden := path != project && strings.HasPrefix(d.Name(), ".")
		if d.IsDir() && (isHidden || slices.Contains([]string{"testdata", "testkit", "e2e", "vmtest", "bench", "dist"}, d.Name())) {
			return fs.SkipDir
		}
		for _, text := range textsOf(t, path) {
			mentions += strings.Count(text, "marsadm ")
			for _, wrong := range wrongMentions(text) {
				t.Errorf("%s: %s: %.200q", strings.TrimPrefix(path, project+"/"), wrong, text)
			}
		}
		return nil
	}))
	if mentions < 1000 {
		t.Errorf("only %d commands were found", mentions)
	}
}

func TestWrongMentionsAreFound(t *testing.T) {
	for text, want := range map[string]string{
		"marsadm demo shows a cluster":                           "no command demo",
		"on b: marsadm status; marsadm failover --to a":          "failover has no option --to",
		"marsadm --json status and then marsadm verify --repair": "",
		"marsadm consistent r0 -- tar --create":                  "",
	} {
		if got := strings.Join(wrongMentions(text), ", "); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
