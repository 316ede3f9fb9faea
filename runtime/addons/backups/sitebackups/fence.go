package sitebackups

import (
	"context"
	"encoding/json"
	"errors"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/pki"
)

// Succession is a node's part in the replacement of a machine.
type Succession interface {
	// OwnNotice returns nil unless this machine has replaced another.
	OwnNotice() *pki.SuccessionNotice
	IsGenuine(pki.SuccessionNotice) bool
	StandDown(context.Context, pki.SuccessionNotice)
}

var errFenced = errors.New("another machine has replaced this site's manager, and continues these backups")

// passFences fails if a successor has taken over the series. On a successor, it puts up that fence.
func (r *round) passFences(ctx context.Context, has repository.Inventory) error {
	s, series, epoch := r.node.Succession, r.key.Series(), r.Series.Spec.Epoch
	if s == nil {
		return nil
	}
	var fenced error
	for _, later := range has.FencesAfter(epoch) {
		content, err := series.ReadFence(ctx, r.target, later)
		if err != nil {
			return err
		}
		var n pki.SuccessionNotice
		if json.Unmarshal(content, &n) == nil && n.Supersedes(epoch) && s.IsGenuine(n) {
			s.StandDown(ctx, n)
			fenced = errFenced
		}
	}
	onlyCounts := r.Series.Spec.Content == v1.BackupOfVolume && r.Volume == nil // the volume's node may have survived
	own := s.OwnNotice()
	if fenced != nil || onlyCounts || own == nil || has.HasFence(own.Epoch) {
		return fenced
	}
	content, _ := json.Marshal(own) // it has only plain values
	if err := series.PutFence(ctx, r.target, own.Epoch, content); err != nil {
		// The round goes on, since pruning may make room on a full target.
		r.node.Log.Error(err, "cannot fence off the machine that this one has replaced; the next round tries again",
			"target", r.Series.Spec.Target)
	}
	return nil
}
