package fake

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes/custody"
	"warren.io/warren/runtime/policy/checkpoint"
)

// saved is the checkpoint that a snapshot is, with the directory and the restore of the data that it was made of.
type saved struct {
	checkpoint.Checkpoint
	of      *directory
	mark    custody.Mark
	restore string
}

func (s *disks) own(id string) *directory { return s.dirs[custody.Place{Kind: custody.Own, ID: id}] }

func snapshotAt(id, name string) custody.Place {
	return custody.Place{Kind: custody.Snapshot, ID: id, Name: name}
}

// Checkpoints implements checkpoint.Disk.
func (s *disks) Checkpoints(id string) (all []checkpoint.Checkpoint) {
	for _, at := range (disk{disks: s}).snapshotsOf(id) {
		one := s.dirs[at].saved
		if one == nil {
			continue
		}
		c, own := one.Checkpoint, s.own(id)
		hasStayed := own == one.of && own.mark != nil && own.mark.Turn == one.mark.Turn
		isSameData := hasStayed && own.restore.ID == one.restore
		if c.Snapshot = at.Name; c.State == checkpoint.Open && !isSameData {
			c.State = checkpoint.Served
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b checkpoint.Checkpoint) int { return cmp.Compare(a.Number, b.Number) })
	return all
}

// DraftCheckpoint implements checkpoint.Disk. A copy takes no time here.
func (*disks) DraftCheckpoint(context.Context, []string) error { return nil }

// DropDraft implements checkpoint.Disk.
func (*disks) DropDraft(string) {}

// MakeCheckpoint implements checkpoint.Disk.
func (s *disks) MakeCheckpoint(_ context.Context, c checkpoint.Checkpoint) (string, error) {
	c.Name = fmt.Sprintf("before-update-%d", c.Task)
	if s.machine.CopiesFail {
		return "", host.ErrNoSpace
	}
	for _, id := range c.Volumes {
		own, at := s.own(id), snapshotAt(id, c.Name)
		if own == nil || own.mark == nil {
			return "", custody.ErrLost
		}
		err := s.perform(custody.Action{Verb: custody.Fill, At: at}, func() error {
			meta.SetEntry(&s.dirs, at, &directory{data: own.data, saved: &saved{c, own, *own.mark, own.restore.ID}})
			return nil
		})
		if err != nil {
			return "", err
		}
	}
	return c.Name, nil
}

// UpdateCheckpoint implements checkpoint.Disk.
func (s *disks) UpdateCheckpoint(id string, c checkpoint.Checkpoint) {
	if d := s.dirs[snapshotAt(id, c.Snapshot)]; d != nil && d.saved != nil && !s.isDead {
		d.saved.Checkpoint = c
	}
}

// RestoreCheckpoint implements checkpoint.Disk. A power cut may leave it half done.
func (s *disks) RestoreCheckpoint(_ context.Context, members map[string]checkpoint.Checkpoint) error {
	for id := range members {
		if s.own(id) == nil || s.volume(id).frozen.Turn != 0 {
			return host.ErrNotReady
		}
	}
	for _, id := range meta.SortedKeys(members) {
		if err := s.rollBack(id, members[id]); err != nil {
			return err
		}
	}
	return nil
}

func (s *disks) rollBack(id string, c checkpoint.Checkpoint) error {
	at, own := snapshotAt(id, c.Snapshot), s.own(id)
	return s.perform(custody.Action{Verb: custody.Rename, From: at, At: custody.Place{Kind: custody.Own, ID: id}}, func() error {
		p := s.volume(id).asPrimary()
		if err := p.BeginReplace(false); err != nil {
			return err
		}
		p.EndReplace(s.machine.uptime() + time.Nanosecond)
		d := s.dirs[at]
		own.data, d.data, d.saved.State = d.data, own.data, checkpoint.Restored
		own.restore = v1.VolumeRestore{ID: c.Name, Rollback: true, Jobs: strings.Join(c.Jobs, ",")}
		s.hasNews = true
		return nil
	})
}

// RemoveCheckpoint implements checkpoint.Disk.
func (s *disks) RemoveCheckpoint(_ context.Context, id string, c checkpoint.Checkpoint) error {
	at := snapshotAt(id, c.Snapshot)
	return s.perform(custody.Action{Verb: custody.Remove, At: at}, func() error {
		delete(s.dirs, at)
		return nil
	})
}

// LastRestore implements checkpoint.Disk.
func (s *disks) LastRestore(id string) v1.VolumeRestore {
	if own := s.own(id); own != nil {
		return own.restore
	}
	return v1.VolumeRestore{}
}

// RestoreSnapshot gives a volume the data of a snapshot from some time, as a user does. The caller ends its processes.
func (s *disks) RestoreSnapshot(id string, data int64, made time.Time) {
	own := s.own(id)
	own.data, own.restore = data, v1.VolumeRestore{ID: s.machine.Now().Format(time.RFC3339Nano), DataTime: made}
}
