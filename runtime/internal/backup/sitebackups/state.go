package sitebackups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/internal/backup/repository"
	"warren.io/warren/runtime/internal/backup/site"
	"warren.io/warren/runtime/store"
)

func (n *Node) state(ctx context.Context, has repository.Inventory) (content, error) {
	b, err := n.State(ctx)
	if err != nil {
		return content{}, err
	}
	b.Objects = slices.DeleteFunc(b.Objects, func(o store.RawObject) bool { return o.Key.Kind == v1.BackupSeriesKind.Name })
	sum, err := fingerprint(b)
	if err != nil || sum == newestMeta(has.Kept).Fingerprint {
		return content{}, err
	}
	return content{
		source: repository.Streams(repository.Stream{Name: site.StateFile, Write: b.Write}),
		meta:   site.Meta{Fingerprint: sum},
	}, nil
}

// fingerprint leaves out the reports that nodes repeat after a recovery. Everything else counts, so that a new kind or
// field errs on the side of another backup.
func fingerprint(b *backup.Backup) (string, error) {
	all, err := b.Decode(v1.Kinds)
	if err != nil {
		return "", err
	}
	var essential []meta.Object
	for _, o := range all {
		switch o := o.(type) {
		case *v1.Event, *v1.BackupSeries, *v1.LogShipper:
			continue
		case *v1.BackupTarget:
			o.Status = v1.BackupTargetStatus{}
			delete(o.Metadata.Annotations, v1.AnnotationBackupAt)
		case *v1.LogTarget:
			o.Status = v1.LogTargetStatus{}
		case *v1.Notification:
			o.Status = v1.NotificationStatus{}
		case *v1.Node:
			st := o.Status
			o.Status = v1.NodeStatus{Role: st.Role, Identity: st.Identity, Subnet: st.Subnet, Address: st.Address}
		case *v1.Volume:
			st := o.Status
			o.Status = v1.VolumeStatus{Node: st.Node, Made: st.Made, Step: st.Step, Move: v1.VolumeMove{Turn: st.Move.Turn}}
			o.Status.Standby.Node = st.Standby.Node
		}
		o.Meta().Revision = 0
		essential = append(essential, o)
	}
	sum := sha256.New()
	err = json.NewEncoder(sum).Encode([]any{b.Files, essential})
	return hex.EncodeToString(sum.Sum(nil)), err
}
