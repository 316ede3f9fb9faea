package sitebackups

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/policy/kinds"
	"warren.io/warren/runtime/store"
)

func (n *Node) state(ctx context.Context, has repository.Inventory) (content, error) {
	b, err := n.State(ctx)
	if err != nil {
		return content{}, err
	}
	b.Objects = slices.DeleteFunc(b.Objects, func(o store.RawObject) bool { return kinds.Of(o.Key.Kind).Backup.Omitted })
	sum, err := fingerprint(b)
	if err != nil || sum == newestMeta(has.Kept).Fingerprint {
		return content{}, err
	}
	return content{
		source: repository.Streams(repository.Stream{Name: restore.StateFile, Write: b.Write}),
		meta:   restore.SiteMeta{Fingerprint: sum},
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
		if kinds.Of(o.Key().Kind).Backup.Essence(o) {
			o.Meta().Revision = 0
			essential = append(essential, o)
		}
	}
	sum := sha256.New()
	err = json.NewEncoder(sum).Encode([]any{b.Files, essential})
	return hex.EncodeToString(sum.Sum(nil)), err
}
