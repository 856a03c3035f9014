package nbd

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"syscall"

	"mars/internal/format/nbdproto"
)

// Errno returns the NBD error value for err: 0 for nil, EIO if no other value fits. Only values that the protocol
// allows are returned.
func Errno(err error) uint32 {
	if err == nil {
		return 0
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		switch errno {
		case syscall.EPERM, syscall.EACCES, syscall.EROFS:
			return nbdproto.EPERM
		case syscall.ENOMEM:
			return nbdproto.ENOMEM
		case syscall.EINVAL, syscall.EOPNOTSUPP, syscall.ENOSYS:
			// NBD reserves ENOTSUP for FAST_ZERO, which limits.check decides before the backend is called.
			return nbdproto.EINVAL
		case syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG:
			return nbdproto.ENOSPC
		case syscall.EOVERFLOW:
			return nbdproto.EOVERFLOW
		case syscall.ESHUTDOWN:
			return nbdproto.ESHUTDOWN
		}
		return nbdproto.EIO
	}
	switch {
	case errors.Is(err, fs.ErrPermission):
		return nbdproto.EPERM
	case errors.Is(err, context.Canceled), errors.Is(err, net.ErrClosed), errors.Is(err, fs.ErrClosed):
		return nbdproto.ESHUTDOWN
	}
	return nbdproto.EIO
}
