package volume

import (
	"context"
	"fmt"
	"io"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/volumebackup"
)

// restoreWithoutOperation restores a backup where a node or a manager still runs release 0.2: through a snapshot, or through spec.adopt.
func restoreWithoutOperation(p *ctl.Program, ctx context.Context, s *client.Store, t target, f io.ReadSeeker, r *volumebackup.Reader,
	from string) error {
	name, v := t.volume.Metadata.Name, t.volume
	to := host.PutBackupRequest{Data: v1.DataID(name, r.About.Created.UnixMilli()), Head: r.Blocks.Header(), Key: r.Blocks.Key()}
	if v.Status.Made {
		if t.node != v.Status.Node {
			return t.site.checkRelease(t.node)
		}
		to.Data, to.File = v1.DataID(name, v.Metadata.UID), "backup-"+r.About.Created.UTC().Format("20060102-150405")
	}
	if err := sendData(p, ctx, s, t.node, to, f); err != nil {
		return err
	}
	if !v.Status.Made {
		return adoptData(p, ctx, s, v, t.exists, t.node, to.Data)
	}
	bar := &printer.Progress{Program: p, What: "copied"}
	aside, err := s.Host.RestoreSnapshot(ctx, name, to.File, bar.Copied)
	if bar.End(); err != nil {
		return withSnapshotHint(err, name)
	}
	p.Printf("volume/%s restored from %s\n", name, from)
	notePreviousData(p, name, aside)
	return s.Host.RemoveSnapshot(ctx, name, to.File)
}

// adoptData makes a volume use data that a node keeps for it.
func adoptData(p *ctl.Program, ctx context.Context, s *client.Store, v *v1.Volume, exists bool, node, data string) error {
	key := v.Key()
	if !exists {
		v.Spec.Node, v.Spec.Adopt = node, data
		v.SetDefaults()
		if _, err := s.Commit(ctx, store.CreateOp(v)); err != nil {
			return err
		}
		p.Printf("volume/%s created\n", key.Name)
		return nil
	}
	return resource.Modify(p, ctx, s, []meta.Key{key}, func(o meta.Object) (string, error) {
		v := o.(*v1.Volume)
		if v.Status.Made {
			return "", fmt.Errorf("volume %s has received data in the meantime", key.Name)
		}
		v.Spec.Node, v.Spec.Adopt = node, data
		return "has the data of the backup", nil
	})
}
