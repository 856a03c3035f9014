package cli

import (
	"io"
	"slices"
	"strings"
	"sync"
)

// maxBoardLines limits a board, because lines that have left the screen cannot be erased.
const maxBoardLines = 10

// board shows one line for each running wait at the end of a terminal. Other output erases it until its next update.
type board struct {
	mu    sync.Mutex // also held during other output
	w     io.Writer
	lines []boardLine
	drawn string
}

type boardLine struct {
	owner *waitProgress
	text  string
}

// set changes the line of a wait. An empty text removes it.
func (b *board) set(owner *waitProgress, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch i := slices.IndexFunc(b.lines, func(l boardLine) bool { return l.owner == owner }); {
	case i >= 0 && text == "":
		b.lines = slices.Delete(b.lines, i, i+1)
	case i >= 0:
		b.lines[i].text = text
	case text != "":
		b.lines = append(b.lines, boardLine{owner, text})
	}
	var texts []string
	if questionMu.TryLock() { // otherwise a question is waiting for its answer
		defer questionMu.Unlock()
		for _, l := range b.lines[:min(len(b.lines), maxBoardLines)] {
			texts = append(texts, l.text)
		}
	}
	b.draw(strings.Join(texts, "\n"))
}

// draw replaces the text on the terminal. mu is held.
func (b *board) draw(text string) {
	if text != b.drawn {
		erase := "\r\033[K" + strings.Repeat("\033[A\033[K", strings.Count(b.drawn, "\n"))
		_, _ = io.WriteString(b.w, erase+text) // the command does not depend on it
		b.drawn = text
	}
}
