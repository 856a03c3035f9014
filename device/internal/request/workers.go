package request

import "sync"

// Workers serves requests that may wait for the disk, in their order. Its goroutines exist only while there are such
// requests. The caller limits the length of the queue.
type Workers[J any] struct {
	Max   int     // maximum of goroutines
	Serve func(J) // executes and answers a request

	mu      sync.Mutex
	queue   []J
	head    int
	running int
}

// Add passes a request to a worker. It does not wait.
func (w *Workers[J]) Add(j J) {
	w.mu.Lock()
	w.queue = append(w.queue, j)
	spawn := w.running < w.Max
	if spawn {
		w.running++
	}
	w.mu.Unlock()
	if spawn {
		go w.work()
	}
}

// work serves the queue until it is empty.
func (w *Workers[J]) work() {
	for {
		w.mu.Lock()
		if w.head == len(w.queue) {
			w.queue, w.head = w.queue[:0], 0
			w.running--
			w.mu.Unlock()
			return
		}
		var j J
		j, w.queue[w.head] = w.queue[w.head], j
		w.head++
		if w.head >= 1024 && w.head*2 >= len(w.queue) {
			n := copy(w.queue, w.queue[w.head:])
			clear(w.queue[n:])
			w.queue, w.head = w.queue[:n], 0
		}
		w.mu.Unlock()
		w.Serve(j)
	}
}
