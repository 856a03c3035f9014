package request

// observer is a Registry that follows the writes and syncs of clients on other machines.
type observer interface {
	// BeginWrite precedes a batch of ops. If it returns true, they are answered like ops with FUA. It can wait for a
	// disk.
	BeginWrite() (needsSync bool)
	// EndWrite follows the batch, also after an error. It does not block.
	EndWrite()
	// BeginSync precedes a sync. Its result is called if the sync succeeds, before the client gets an answer. Neither
	// blocks.
	BeginSync() (succeeded func())
}

// NewQueueOf returns a queue for a connection of u. If that comes from another machine, an Observer sees its requests.
func (d *Device) NewQueueOf(u User, c Client) *Queue {
	q := d.NewQueue(c)
	if observer, ok := d.Registry.(observer); ok && u.Host != "" {
		q.backend = observed{d.backend, observer}
	}
	return q
}

// observed is the backend of a queue that has an Observer.
type observed struct {
	Backend
	observer observer
}

// Submit can set Op.FUA, which the queue reads afterwards.
func (b observed) Submit(ops []Op) error {
	needsSync := b.observer.BeginWrite()
	defer b.observer.EndWrite()
	if needsSync {
		for i := range ops {
			ops[i].FUA = true
		}
	}
	return b.Backend.Submit(ops)
}

func (b observed) Sync(done func(error)) {
	succeeded := b.observer.BeginSync()
	b.Backend.Sync(func(err error) {
		if err == nil {
			succeeded()
		}
		done(err)
	})
}

func (b observed) SyncNow() (done bool, err error) {
	succeeded := b.observer.BeginSync()
	done, err = b.Backend.SyncNow()
	if done && err == nil {
		succeeded()
	}
	return done, err
}
