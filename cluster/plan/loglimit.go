package plan

import "fmt"

// DefaultRotateSize is the default of the setting log-rotate-size, in bytes: the original's logrot_auto_gb.
const DefaultRotateSize = 32 << 30

// LimitLog tells the engine at which size the log will be rotated for the sake of space; 0: at none. The engine then
// wakes the worker at that size, and keeps a burst of writes from going far beyond it.
type LimitLog struct{ Size int64 }

func (a LimitLog) String() string { return fmt.Sprintf("limit log to %d", a.Size) }
