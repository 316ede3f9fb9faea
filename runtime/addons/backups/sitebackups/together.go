package sitebackups

import (
	"context"
	"encoding/json"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/host/volumes/blocks"
)

// rounds are those of one series, or of the series of volumes that belong together.
type rounds []*round

// withRounds is withRound for several series, which it adds to those that are open.
func (n *Node) withRounds(ctx context.Context, asked []backupseries.Round, open rounds, do func(rounds) error) error {
	if len(asked) == 0 {
		return do(open)
	}
	return n.withRound(ctx, asked[0], func(r *round) error { return n.withRounds(ctx, asked[1:], append(open, r), do) })
}

func (all rounds) backUp(ctx context.Context) (sent int64, err error) {
	first := all[0]
	if len(all) == 1 {
		return first.backUp(ctx, first.inventory)
	}
	if err := first.link.slots.acquire(ctx); err != nil { // one for all, since they wait for each other
		return 0, err
	}
	defer first.link.slots.release()
	var members []repository.Member
	var ids []string
	for _, r := range all {
		c, err := r.node.volume(r.Volume, r.inventory)
		if err == nil {
			r.about.Meta, err = json.Marshal(c.meta)
		}
		if err != nil {
			return 0, err
		}
		members = append(members, repository.Member{Writer: r.writer, Target: r.target, About: r.about})
		ids = append(ids, v1.DataID(r.Volume.Metadata.Name, r.Volume.Metadata.UID))
	}
	machine, err := first.node.Machine()
	if err != nil {
		return 0, err
	}
	results, err := repository.BackupTogether(ctx, members, func(ctx context.Context, o []blocks.Options) ([]blocks.Result, error) {
		return machine.CaptureVolumes(ctx, ids, o)
	})
	for i, result := range results {
		if sent += result.Sent; err == nil && !result.Unchanged {
			first.node.Log.Info("backup completed", "target", first.Series.Spec.Target, "of", all[i].Series.Spec.Subject(),
				"id", result.ID, "sent", result.Sent, "pause", result.Pause.String())
		}
	}
	return sent, err
}

// prune applies the retention to each series, and to the sets that all of them have.
func (all rounds) prune(ctx context.Context) (err error) {
	if len(all) > 1 {
		if err := all.spareSets(ctx); err != nil {
			return err
		}
	}
	for _, r := range all {
		if err := r.prune(ctx); err != nil {
			return err
		}
	}
	return nil
}

// spareSets keeps backups whose companions have failed from pushing out those that can be restored.
func (all rounds) spareSets(ctx context.Context) error {
	var inventories []repository.Inventory
	var spare []func([]repository.Backup) []repository.Backup
	for _, r := range all {
		inventory, err := r.writer.Inventory(ctx, r.target, r.about)
		if err != nil {
			return err
		}
		inventories, spare = append(inventories, inventory), append(spare, r.writer.Spare)
	}
	kept := map[string]bool{}
	for i, whole := range repository.WholeSets(inventories) {
		for _, b := range slices.Concat(all[i].retention().Of(whole), spare[i](whole)) {
			kept[b.Set] = true
		}
	}
	for i, r := range all {
		r.writer.Spare = func(sound []repository.Backup) []repository.Backup {
			return slices.Concat(spare[i](sound), repository.NewestOfSets(sound, kept))
		}
	}
	return nil
}
