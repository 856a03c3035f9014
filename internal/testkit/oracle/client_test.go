package oracle

import "mars/internal/sys/nbdclient"

var _ Client = (*nbdclient.Client)(nil)
