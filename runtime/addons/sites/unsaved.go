package sites

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/sites/relay"
	"warren.io/warren/runtime/cluster/membership"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
)

// slowestReport is the longest wait between two attempts to report.
const slowestReport = 15 * time.Minute

// ReportUnsaved tells the site's relay which volumes have changed since their last backup, until that has succeeded.
// It keeps no record: each start reads a copy of the store and reports again, and the relay ignores a repetition.
func ReportUnsaved(ctx context.Context, m *membership.Member) {
	objects, revision, err := m.ReadOffline(ctx)
	if err != nil {
		m.Log.Error(err, "cannot tell head office what this machine has beyond its backups")
		return
	}
	relays := membership.ObjectsIn[*v1.Relay](objects)
	if len(relays) == 0 {
		return
	}
	mountErr := pool.At(m.DataDir).Prepare(ctx, 0, m.Log) // only mounts one that exists
	unsaved, err := findUnsaved(m, objects)
	if err != nil && len(unsaved.Volumes) == 0 { // without a report, head office is told that it may have some
		m.Log.Error(errors.Join(err, mountErr), "cannot tell whether this machine has anything beyond its backups")
		return
	}
	report := relay.UnsavedReport{Hello: relay.Hello{Site: relays[0].Spec.Site, Revision: revision}, Unsaved: unsaved}
	for failures := 1; ctx.Err() == nil; failures++ {
		err := sendUnsaved(ctx, m, relays[0], report)
		if err == nil {
			m.Log.Info("head office knows what this machine has beyond its backups", "volumes", len(report.Volumes))
			return
		}
		if failures == 1 {
			m.Log.Error(err, "cannot tell head office what this machine has beyond its backups; retrying")
		}
		delay.Sleep(ctx, delay.JitteredBackoff(failures, time.Second, slowestReport))
	}
}

func sendUnsaved(ctx context.Context, m *membership.Member, to *v1.Relay, report relay.UnsavedReport) error {
	keys, err := pki.OpenServerTLS(m.KeysDir(), m.Name)
	if err != nil {
		return fmt.Errorf("open the certificate for the relay: %w", err)
	}
	var failures []error
	for _, address := range slices.Compact([]string{to.Spec.Address, cmp.Or(to.Status.Address, to.Spec.Address)}) {
		err := relay.ReportUnsaved(ctx, address, to.Spec.Fingerprint, keys.Certificate(), report)
		if err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

// findUnsaved compares the volumes of this machine with the backups in its store.
func findUnsaved(m *membership.Member, objects []meta.Object) (u relay.Unsaved, unread error) {
	lastUsed := m.Identity().LastUsedBySuccessor()
	for _, v := range membership.ObjectsIn[*v1.Volume](objects) {
		if v.Status.Node != m.Name {
			continue
		}
		path := volumes.DataPath(m.DataDir, v1.DataID(v.Metadata.Name, v.Metadata.UID))
		changed, err := lastChange(path)
		if v.Status.Made {
			unread = cmp.Or(unread, err)
		}
		one := relay.UnsavedVolume{Name: v.Metadata.Name, Path: path, Changed: changed}
		for _, s := range membership.ObjectsIn[*v1.BackupSeries](objects) {
			made := s.Status.Found.Time
			mayBeOnSuccessor := s.Spec.VolumeUID == v.Metadata.UID && made.Unix() <= lastUsed
			if mayBeOnSuccessor && made.After(one.BackedUp) {
				one.BackedUp = made
			}
		}
		switch {
		case !one.Changed.After(one.BackedUp):
		case len(u.Volumes) < relay.MaxUnsaved:
			u.Volumes = append(u.Volumes, one)
		default:
			u.MoreVolumes++
		}
	}
	return u, unread
}

// lastChange returns when anything in a directory was last modified, or the zero time if it is empty. It goes on
// after an error, since what can be read of a failing disk still counts.
func lastChange(dir string) (last time.Time, unread error) {
	entries := 0
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error { // the function never fails
		var info fs.FileInfo
		if err == nil {
			entries++
			info, err = e.Info()
		}
		if err == nil && info.ModTime().After(last) {
			last = info.ModTime().UTC()
		}
		unread = cmp.Or(unread, err)
		return nil
	})
	if entries <= 1 {
		return time.Time{}, unread
	}
	return last, unread
}
