package machine

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"unicode"

	"mars/internal/format/redact"
)

// maxOutput is how many bytes an outputTail keeps.
const maxOutput = 4096

// outputTail keeps the end of the output of a program, however much that writes.
type outputTail struct{ text []byte }

func (o *outputTail) Write(p []byte) (int, error) {
	o.text = append(o.text, p...)
	o.text = o.text[max(0, len(o.text)-maxOutput):]
	return len(p), nil
}

func (o *outputTail) lastLineOr(none string) string {
	lines := printableLines(string(o.text))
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
	rest    outputTail
}

func createOutputFile(path string) (*outputFile, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &outputFile{file: file}, nil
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
	if len(o.rest.text) > 0 {
		fmt.Fprintf(o.file, "\n[...]\n%s", o.rest.text)
	}
	o.file.Close()
}
