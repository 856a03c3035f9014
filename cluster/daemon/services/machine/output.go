package machine

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode"

	"mars/internal/format/redact"
	"mars/internal/sys/linux"
)

// maxOutput is how many bytes of the end of an output are kept.
const maxOutput = 4096

func lastLineOr(output *linux.Tail, none string) string {
	lines := printableLines(output.String())
	if len(lines) == 0 {
		return none
	}
	return redact.QuoteOutput(lines[len(lines)-1])
}

// printableLines returns the lines of a text that are not empty, in a form that is safe for a terminal.
func printableLines(text string) (lines []string) {
	for line := range strings.Lines(strings.ToValidUTF8(text, "?")) {
		words := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
		if len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

// maxOutputFile is how many bytes an outputFile takes before it keeps only the end of the rest.
const maxOutputFile = 1 << 20

// outputFile stores the output of programs. It never fails a write, so that a full disk does not fail the program.
type outputFile struct {
	mu      sync.Mutex
	file    *os.File
	written int
	rest    linux.Tail
}

func createOutputFile(path string) (*outputFile, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &outputFile{file: file, rest: linux.Tail{Limit: maxOutput}}, nil
}

func (o *outputFile) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fitting := min(len(p), maxOutputFile-o.written)
	o.written += fitting
	_, _ = o.file.Write(p[:fitting])
	_, _ = o.rest.Write(p[fitting:])
	return len(p), nil
}

func (o *outputFile) Close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if rest := o.rest.String(); rest != "" {
		fmt.Fprintf(o.file, "\n[...]\n%s", rest)
	}
	o.file.Close()
}
