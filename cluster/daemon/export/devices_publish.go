package export

import (
	"strings"
	"sync"

	"mars/cluster/daemon/replica"
	"mars/cluster/model/message"
	"mars/internal/format/schema"
	"mars/symlinktree"
)

// status is the value that a device has for a status link. It is an replica.LinkSetter.
type status[T comparable] struct {
	mu    sync.Mutex
	value T
	state schema.State // Missing until the first call; Empty after Clear
}

func (s *status[T]) Put(v T) { s.set(v, schema.Present) }

func (s *status[T]) Clear() { s.set(*new(T), schema.Empty) }

func (s *status[T]) set(v T, state schema.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.value, s.state = v, state
}

func (s *status[T]) get() T { v, _ := s.read(); return v }

func (s *status[T]) read() (T, schema.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.value, s.state
}

// write passes the last call of Put or Clear on to a link.
func (s *status[T]) write(link replica.OwnedLink[T]) {
	switch v, state := s.read(); state {
	case schema.Present:
		link.Put(v)
	case schema.Empty:
		link.Clear()
	}
}

// Report writes the links about all devices, and that of the block device of the first volume. It adds messages.
func (s *DeviceSet) Report(msgs message.Set) {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	s.each(func(m *member) { m.Report(msgs) })
	if s.forwarded {
		s.counted = 0
		if s.r.Member() {
			s.openCount.Put(0)
			s.block.Clear()
			s.users.Clear()
		}
		return
	}
	s.publishOpenCount(true)
	s.members()[0].block.write(s.block)
	s.publishUsers()
}

// PublishUse publishes at once how many clients use the devices. It can be called from any goroutine.
func (s *DeviceSet) PublishUse() {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	if s.Published() == nil {
		return
	}
	s.each((*member).PublishUse)
	if s.forwarded {
		return
	}
	s.publishUsers()
	s.publishOpenCount(false)
}

// OpenCount returns the users of all devices, as last counted. It can be called from any goroutine.
func (s *DeviceSet) OpenCount() (sum int64) {
	s.each(func(m *member) { sum += m.openCount.get() })
	return sum
}

// publishOpenCount writes the link if the count has changed, or if anyway is set.
func (s *DeviceSet) publishOpenCount(anyway bool) {
	if sum := s.OpenCount(); anyway || sum != s.counted {
		s.openCount.Put(sum)
		s.counted = sum
	}
}

// maxUsers is the length at which the text of the link device-users is cut, in bytes.
const maxUsers = 200

// publishUsers writes the link device-users. With further volumes it lists the users of all of them.
func (s *DeviceSet) publishUsers() {
	if text := s.allUsers(); text != "" {
		s.users.Put(text)
	} else {
		s.members()[0].users.write(s.users)
	}
}

func (s *DeviceSet) allUsers() string {
	var texts []string
	for _, m := range s.members() {
		if text := orEmpty(m.users.get()); text != "" {
			texts = append(texts, text)
		}
	}
	text := strings.Join(texts, "; ")
	if len(texts) > 1 && len(text) > maxUsers {
		return strings.ToValidUTF8(text[:maxUsers], "") + " ..."
	}
	return text
}

// SetForwarded tells whether the devices belong to an attachment on a node that is not primary. The links of the member
// then show no device, because it does not depend on the replica.
func (s *DeviceSet) SetForwarded(forwarded bool) {
	s.publishMu.Lock()
	defer s.publishMu.Unlock()
	s.forwarded = forwarded
}

// Summary returns the paths and the users of the devices, as of the last Report.
func (s *DeviceSet) Summary() (state schema.OpenedState) {
	state.OpenCount = s.OpenCount()
	if !s.any(func(m *member) bool { return orEmpty(m.block.get()) == "" }) {
		state.Device = s.members()[0].block.get()
	}
	if x := s.Published(); x != nil && !s.Incomplete() && !s.Attaching() {
		state.Socket = x.Path()
	}
	state.Users = s.allUsers()
	return state
}

// Describe adds the device of a further volume to its state, as of the last Report.
func (s *DeviceSet) Describe(name string, state *schema.VolumeState) {
	s.each(func(m *member) {
		if m.name != name || s.forwarded {
			return
		}
		state.Device = orEmpty(m.block.get())
		state.Users = orEmpty(m.users.get())
		state.OpenCount = m.openCount.get()
		if x := m.Published(); x != nil {
			state.Socket = x.Path()
			state.DeviceSize = s.layout().SizeOf(name)
		}
	})
}

// orEmpty returns "" for the text that stands for no value.
func orEmpty(text string) string {
	if text == symlinktree.NoHost {
		return ""
	}
	return text
}
