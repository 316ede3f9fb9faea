package removal

import (
	"slices"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// This file records in the Authority which secrets a machine knew when it left the cluster.

// maxSecrets keeps the Authority at about 250 KiB. Beyond it the oldest records go.
const maxSecrets = 2000

// WithRecoveredNode returns the objects of a backup with a record of the node whose place the recovery takes.
func WithRecoveredNode(objects []meta.Object, node string, backup, now time.Time) []meta.Object {
	a := withRecord(objects, v1.FormerNode{Name: node, Left: now.UTC(), Backup: backup})
	if a == nil {
		return objects
	}
	objects = slices.Clone(objects)
	objects[slices.IndexFunc(objects, func(o meta.Object) bool { return o.Key() == a.Key() })] = a
	return objects
}

// withRecord returns a copy of the Authority with the completed record, or nil if there can be none.
func withRecord(objects []meta.Object, record v1.FormerNode) *v1.Authority {
	var a *v1.Authority
	var node *v1.Node
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Authority:
			a = meta.CloneOf(o)
		case *v1.Node:
			if o.Metadata.Name == record.Name {
				node = o
			}
		}
	}
	if a == nil || node == nil {
		return nil
	}
	record.Secrets = SecretsKnownTo(node, objects)

	records := a.Status.Former()
	if i := slices.IndexFunc(records, func(f v1.FormerNode) bool { return f.Name == record.Name }); i >= 0 {
		// A name has one record, which must not forget what is left to do about an earlier machine.
		for _, e := range Exposures(records[i].Secrets, objects) {
			if e.IsOpen() && !slices.Contains(record.Secrets, e.KnownSecret) {
				record.Secrets = append(record.Secrets, e.KnownSecret)
			}
		}
		records = slices.Delete(records, i, i+1)
	}
	a.Status.FormerNodes = new(newest(append(records, record)))
	return a
}

// withBackup returns a copy of the Authority with what a backup to a target reveals, or nil if that is nothing new.
func withBackup(objects []meta.Object, targetName string) *v1.Authority {
	var a *v1.Authority
	var target *v1.BackupTarget
	for _, o := range objects {
		switch o := o.(type) {
		case *v1.Authority:
			a = meta.CloneOf(o)
		case *v1.BackupTarget:
			if o.Metadata.Name == targetName {
				target = o
			}
		}
	}
	if a == nil || target == nil {
		return nil
	}
	records, changed := a.Status.Former(), false
	for i, r := range records {
		records[i].Secrets = knownAfterBackup(r.Secrets, objects, target)
		changed = changed || !slices.Equal(records[i].Secrets, r.Secrets)
	}
	if !changed {
		return nil
	}
	a.Status.FormerNodes = new(newest(records))
	return a
}

// newest returns the last records that fit.
func newest(records []v1.FormerNode) []v1.FormerNode {
	total := 0
	for i, r := range slices.Backward(records) {
		total += 1 + len(r.Secrets)
		if total > maxSecrets {
			return records[i+1:]
		}
	}
	return records
}
