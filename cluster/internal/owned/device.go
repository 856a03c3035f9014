package owned

// Setter takes the value of a status link. A Link is one.
type Setter[T any] interface {
	Put(v T)
	Clear()
}

// Volume makes a device that of one volume. The device passes its status to these Setters, because the links of a member
// describe all its volumes.
type Volume struct {
	Name         string
	OpenCount    Setter[int64]
	Block, Users Setter[string]
}
