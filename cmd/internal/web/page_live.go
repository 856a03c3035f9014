package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"
)

// The load that one client causes is bounded: the pause between two updates is livePart times as long as it takes to
// make one, but at most livePause. page.js reports marsd as unreachable after a multiple of livePause.
const (
	livePart  = 20
	livePause = 5 * time.Second
)

// serveLive answers with one server-sent event, which has the parts of the page that have changed since the client's
// previous event. The browser asks again after a pause. A persistent stream would block the seventh tab, because
// browsers open at most six connections to a host.
func (p *page) serveLive(w http.ResponseWriter, r *http.Request) {
	begin := time.Now()
	event, err := p.update(r)
	if err != nil {
		event = "" // page.js reports that it gets no events
	}
	pause := min(max(maxAge, livePart*time.Since(begin)), livePause)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no")                      // nginx passes the answer on at once
	fmt.Fprintf(w, "retry: %d\n%s\n", pause.Milliseconds(), event) // the client may have gone
}

// update returns the fields of the next event for a client.
func (p *page) update(r *http.Request) (string, error) {
	v, err := p.view(r.Context(), r.URL.Query().Get("resource"))
	if err != nil {
		return "", err
	}
	changed, err := v.changes(p.recent.parts(r.Header.Get("Last-Event-ID")))
	if err != nil {
		return "", err
	}
	data, err := json.Marshal(changed)
	return fmt.Sprintf("id: %s\ndata: %s\n", v.id, data), err
}

// recentViews keeps the views of the cluster that clients can still show. The page of a resource is small, and is
// always sent whole.
type recentViews struct {
	mu   sync.Mutex
	list []*view
}

func (r *recentViews) add(v *view) {
	const keep = int(livePause/maxAge) + 2
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(slices.Delete(r.list, 0, max(0, len(r.list)+1-keep)), v)
}

// parts returns the parts of the view with an id; nil if that view is unknown.
func (r *recentViews) parts(id string) []part {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, v := range r.list {
		if v.id == id {
			if list, err := v.parts(); err == nil {
				return list
			}
		}
	}
	return nil
}
