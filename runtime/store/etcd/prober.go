package etcd

import (
	"time"
	_ "unsafe" // for go:linkname

	_ "go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp" // sets it before init does
)

// proberInterval is how often etcd asks each other member whether it is there: every 4 s, over a new connection with TLS on both
// sides. That is a quarter of what an idle manager costs, and all that comes of it are lines in etcd's log. etcd has no setting and no
// public way to change or stop it. It is written once, before any member runs; TestProberIsEtcds fails if etcd drops the variable.
//
//go:linkname proberInterval go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp.proberInterval
var proberInterval time.Duration

func init() { proberInterval = time.Minute }
