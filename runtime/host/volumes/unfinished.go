package volumes

import (
	"errors"
	"path/filepath"
	"slices"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/unfinished"
)

// What an interrupted restore has left can be fetched again. So it gives way to whatever the node is asked to hold,
// before any data does, and it goes when its volume has.

// yieldRestore removes one interrupted restore whose space a path can use, and reports whether there was one. It
// spares those of the volume except, which may be "".
func (e *env) yieldRestore(to, except string) bool {
	root := e.beside(to)
	others := slices.DeleteFunc(e.roots(), func(other string) bool { return other == root })
	for _, l := range unfinished.Leftovers(append([]string{root}, others...)) {
		isSpared := l.Volume() == "" || l.Volume() == except
		if !isSpared && e.freesRoomFor(l.Dir, to) && e.removeRestore(l) {
			return true
		}
	}
	return false
}

// freesRoomFor reports whether removing a directory can give a path more room. A pool grows into what its disk gains,
// but only gives back what it has beyond its headroom.
func (e *env) freesRoomFor(dir, to string) bool {
	if !e.inPool(dir) || e.inPool(to) {
		return true
	}
	space := spaceOf(e.pool())
	space.free += meta.Bytes(DiskUsage(dir))
	return space.surplus(taskHeadroom) > 0
}

// removeRestore reports whether it has removed a restore. One that is running stays.
func (e *env) removeRestore(l unfinished.Leftover) bool {
	err := l.Remove()
	isGone := !mayExist(l.Dir)
	if isGone {
		e.log.Info("an interrupted restore was removed", "volume", l.Volume())
		err = errors.Join(err, Sync(filepath.Dir(l.Dir))) // XFS and Btrfs free the space only then
	}
	if err != nil {
		e.log.Error(err, "cannot remove an interrupted restore", "volume", l.Volume())
	}
	return isGone
}

// yieldToCopy is yieldRestore for the copy of a standby. One that is not whole can begin anew in the pool.
func (e *env) yieldToCopy(v host.Volume) bool {
	mayEnterPool := v.Pooled && e.hasPool() && !e.labelOf(v.ID()).Whole
	return e.yieldRestore(e.copyDir(v.ID()), "") || mayEnterPool && e.yieldRestore(e.pool().Content(), "")
}

// staysCrowdedOut is isCrowdedOut after interrupted restores have given way.
func (k *custodian) staysCrowdedOut(v host.Volume) bool {
	for k.isCrowdedOut(v) {
		if !k.yieldToCopy(v) {
			return true
		}
	}
	return false
}

// dropRestores removes the interrupted restores of a volume that is deleted, or has its data on another node.
func (e *env) dropRestores(volume string) {
	for _, l := range unfinished.Leftovers(e.roots()) {
		if l.Volume() == volume {
			e.removeRestore(l)
		}
	}
}

// dropRestoresOfDeparted calls dropRestores in the background for the node's volumes that a new view lacks.
func (e *env) dropRestoresOfDeparted(before *map[string]host.Volume) {
	if before == nil {
		return
	}
	for id, v := range *before {
		if e.views.isUnclaimed(id) {
			go e.dropRestores(v.Name)
		}
	}
}
