package etcd

import (
	"fmt"
	"slices"

	"warren.io/warren/runtime/store"
)

// quotaWarnPercent is the usage of the quota from which Health warns.
const quotaWarnPercent = 80

// Health is the state of the member. Reading it takes memory and one statfs, and writes nothing.
type Health struct {
	HasLeader bool
	Leader    bool  // this member is the leader
	Size      int64 // of the database file, in bytes
	Used      int64 // bytes in use
	Quota     int64
	Free      int64 // bytes on the file system
	Revision  store.Revision
	Voters    int // managers that vote
	// Err is why commits are refused, or nil.
	Err error
	// Warnings are about what will lead to that if nothing is done.
	Warnings []string
	// SpaceWarnings are those of them about space, in the database or on the disk.
	SpaceWarnings []string
}

// Health returns the state of the member.
func (srv *Server) Health() Health {
	h := Health{Quota: srv.config.Quota, Err: srv.Err()}
	if err := srv.disk.checkStalled(); err != nil && h.Err == nil { // the database may not answer
		h.Err, h.Revision = err, srv.disk.revision.Load()
		return h
	}
	h.Free, _, _ = srv.dir.free()
	if h.Err != nil {
		return h
	}
	lead := srv.server.Leader()
	h.HasLeader, h.Leader = lead != 0, lead == srv.server.MemberID()
	h.Size, h.Used = srv.server.Backend().Size(), srv.server.Backend().SizeInUse()
	h.Revision = srv.server.KV().Rev()
	h.Voters, _ = countVoters(srv.peers.known())
	h.Err = srv.commitError(h)
	h.SpaceWarnings = srv.spaceWarnings(h)
	h.Warnings = append(slices.Clone(h.SpaceWarnings), srv.memberWarnings(h)...)
	return h
}

func (srv *Server) commitError(h Health) error {
	switch {
	case !h.HasLeader:
		if srv.watch != nil {
			if _, _, why := srv.watch.state(); why != nil {
				return why
			}
		}
		return fmt.Errorf("%w: there is no leader", store.ErrUnavailable)
	case srv.maintenance.noSpaceAlarm():
		return fmt.Errorf("%w: the database has reached its limit of %d MiB; delete what is not needed", store.ErrNoSpace, h.Quota>>20)
	}
	return srv.dir.checkFree(srv.config.MinFree)
}

func (srv *Server) spaceWarnings(h Health) []string {
	var out []string
	if h.Used*100 >= h.Quota*quotaWarnPercent {
		out = append(out, fmt.Sprintf("the database is %d %% full: %d of %d MiB", h.Used*100/h.Quota, h.Used>>20, h.Quota>>20))
	}
	if h.Free < 4*srv.config.MinFree {
		out = append(out, fmt.Sprintf("the disk is nearly full: %d MiB are free at %s; below %d MiB commits are refused",
			h.Free>>20, srv.config.DataDir, srv.config.MinFree>>20))
	}
	return out
}

func (srv *Server) memberWarnings(h Health) []string {
	var out []string
	if h.Voters%2 == 0 && h.Voters > 0 {
		out = append(out, fmt.Sprintf("%d managers vote: they tolerate no more failures than %d would, and there is one more that can fail; add one, or remove one",
			h.Voters, h.Voters-1))
	}
	return append(out, srv.peers.proxyWarnings()...)
}
