package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// The load by one client is bounded: the pause between two updates is livePart times as long as it takes to make one, but at most
// livePause. page.js reports marsd as silent after a multiple of livePause.
const (
	livePart  = 20
	livePause = 5 * time.Second
)

// serveLive sends the changed parts of the page as server-sent events, until the client or the server ends. An event without parts shows
// that the server still runs.
func (p *page) serveLive(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx collects the events
	if r.Method == http.MethodHead {
		return
	}
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Time{}) // no deadline: the server notices by reading that a client has gone
	resource := r.URL.Query().Get("resource")
	var sent []part
	for {
		begin := time.Now()
		if v, err := p.view(r.Context(), resource); err == nil { // after an error the client gets nothing, and reports that
			var changed map[string]string
			if changed, sent, err = v.changes(sent); err != nil {
				return
			}
			b, err := json.Marshal(changed)
			if err != nil {
				return
			}
			_ = conn.SetWriteDeadline(time.Now().Add(answerTimeout)) // if this fails, the deadline of the server ends the stream, and the client connects again
			if _, err := fmt.Fprintf(w, "data: %s\n\n", b); err != nil || conn.Flush() != nil {
				return
			}
		}
		select {
		case <-r.Context().Done():
			return
		case <-p.ending.Done():
			return
		case <-time.After(min(max(maxAge, livePart*time.Since(begin)), livePause)):
		}
	}
}
