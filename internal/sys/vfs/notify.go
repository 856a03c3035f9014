package vfs

// Notifier is implemented by file layers that report changes themselves, without the kernel.
type Notifier interface {
	// Notify calls changed with each name that is created, removed, renamed or touched, after the change. changed must
	// not block. The calls end when stop has returned.
	Notify(changed func(name string)) (stop func())
}
