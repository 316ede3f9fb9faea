package sitebackups

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/controllers/addons/backups/backupseries"
	"warren.io/warren/runtime/addons/backups/repository"
	"warren.io/warren/runtime/addons/backups/restore"
	"warren.io/warren/runtime/addons/backups/target"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/blocks"
	"warren.io/warren/runtime/policy"
)

// writersFolder is the part of the data directory with the notes of the writers.
const writersFolder = "backup-series"

// writer is what a node keeps of a series between rounds.
type writer struct {
	dir    string
	series string    // the name of the object, guarded by the lock of the Node
	busy   semaphore // guards the rest; a cancelled round may outlast the start of the next
	checkedKey
	*repository.Writer
	versions versionCheck
}

// writerOf finds a writer by place and subject, so that it still knows its backups after a target was renamed.
func (n *Node) writerOf(s *v1.BackupSeries) *writer {
	sum := sha256.Sum256([]byte(s.Spec.Source().Name))
	dir := filepath.Join(n.DataDir, writersFolder, fmt.Sprintf("%s-%x", cmp.Or(s.Spec.Volume, s.Spec.Subject()), sum[:8]))
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.writers == nil {
		n.writers = map[string]*writer{}
	}
	if n.writers[dir] == nil {
		n.writers[dir] = &writer{dir: dir, busy: make(semaphore, 1)}
	}
	n.writers[dir].series = s.Metadata.Name
	return n.writers[dir]
}

// siblingsOf returns the directories of the writers of the same subject, at any place.
func siblingsOf(dir string) (all []string) {
	subject := dir[:strings.LastIndexByte(dir, '-')+1]
	entries, _ := os.ReadDir(filepath.Dir(dir)) // there is none before the first backup
	for _, e := range entries {
		if other := filepath.Join(filepath.Dir(dir), e.Name()); len(other) == len(dir) && strings.HasPrefix(other, subject) {
			all = append(all, other)
		}
	}
	return all
}

// RetainSeries implements backupseries.Host. The notes stay on disk: a series may come back, and would not prune its
// earlier backups without them.
func (n *Node) RetainSeries(names []string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range n.writers {
		if slices.Contains(names, w.series) {
			continue
		}
		select {
		case w.busy <- struct{}{}:
			w.Writer, w.checkedKey = nil, checkedKey{}
			w.busy.release()
		default:
			return errors.New("a cancelled backup has not ended yet")
		}
	}
	return nil
}

// round is a backupseries.Round with an open target.
type round struct {
	backupseries.Round
	node     *Node
	link     *link
	target   target.Target
	writer   *repository.Writer
	about    repository.About
	readers  *readers
	versions *versionCheck
	*checkedKey

	inventory repository.Inventory // as last seen
	outcome   *backupseries.Outcome
}

// RunRound implements backupseries.Host.
func (n *Node) RunRound(ctx context.Context, asked backupseries.Round) backupseries.Outcome {
	series := append([]backupseries.Round{asked}, asked.With...)
	outcomes := make([]backupseries.Outcome, len(series))
	var sent int64
	var failed error
	unavailable := n.withRounds(ctx, series, nil, func(all rounds) error {
		for i, r := range all {
			r.outcome = &outcomes[i]
			if err := r.look(ctx); err != nil {
				return err
			}
		}
		if asked.BackUp {
			sent, failed = all.backUp(ctx)
			if err := all.prune(ctx); err != nil { // also after a failure, since the target may be full
				return err
			}
		}
		for _, r := range all {
			r.outcome.Found = r.describe(r.inventory)
			r.outcome.Archived = len(r.inventory.Kept) > 0 && r.inventory.Kept[0].Archived()
			r.outcome.Advice = r.advice(ctx, r.inventory)
		}
		return nil
	})
	var firstFailure error
	for i := range outcomes {
		o := &outcomes[i]
		o.Unavailable, o.Failed = unavailable, cmp.Or(failed, o.Failed)
		if asked.BackUp && ctx.Err() == nil {
			o.Failed = cmp.Or(o.Failed, unavailable)
		}
		firstFailure = cmp.Or(firstFailure, o.Failed)
	}
	if asked.BackUp && ctx.Err() == nil {
		n.OnBackup(asked.Series.Spec.Target, sent, firstFailure)
	}
	o := outcomes[0]
	o.With = outcomes[1:]
	return o
}

// look lists the series.
func (r *round) look(ctx context.Context) (err error) {
	o := r.outcome
	r.inventory, err = r.writer.Inventory(ctx, r.target, r.about)
	o.WasEmpty, o.Unreadable = len(r.inventory.Kept)+r.inventory.Archived == 0, r.inventory.Unreadable
	o.Watched = r.writer.Watches(r.lossScope())
	if err == nil {
		err = r.passFences(ctx, r.inventory)
	}
	if err == nil {
		o.OtherClusters = r.otherClusters(ctx, r.inventory)
		o.Lost, err = r.countLost(ctx, r.inventory)
	}
	return err
}

// prune returns an error only if the series cannot be listed afterwards.
func (r *round) prune(ctx context.Context) (err error) {
	if r.inventory, err = r.writer.Prune(ctx, r.target, r.about, r.retention()); err != nil {
		r.outcome.Failed = fmt.Errorf("cannot remove old backups: %w", err)
		r.inventory, err = r.writer.Inventory(ctx, r.target, r.about)
	}
	if err == nil {
		r.outcome.Lost, err = r.countLost(ctx, r.inventory)
	}
	return err
}

func (r *round) retention() repository.Retention {
	if r.readers.active() {
		return repository.Retention{} // keeps all
	}
	return repository.Retention(r.Series.Spec.Keep)
}

// beforeDamage returns the last backup from before the damage of a volume, which may be nil. The newest is first in all.
func (n *Node) beforeDamage(v *v1.Volume, all []repository.Backup) []repository.Backup {
	if v == nil {
		return nil
	}
	since := volumes.DamagedSince(n.DataDir, v1.DataID(v.Metadata.Name, v.Metadata.UID))
	for _, b := range all {
		if b.Time.Before(since) {
			return []repository.Backup{b}
		}
	}
	return nil
}

func (n *Node) withRound(ctx context.Context, asked backupseries.Round, do func(*round) error) error {
	spec := &asked.Series.Spec
	values, err := n.Decrypt(host.Source{Source: spec.Source(), Sealed: spec.Sealed})
	if err != nil {
		return err
	}
	g, err := parseGrant(values[grantValue])
	if err != nil {
		return err
	}
	l, done, err := n.useLink(g, spec.Bandwidth)
	if err != nil {
		return err
	}
	defer done()
	w := n.writerOf(asked.Series)
	if err := w.busy.acquire(ctx); err != nil {
		return err
	}
	defer w.busy.release()
	if w.Writer == nil || w.key != g.Key {
		w.Writer, w.checkedKey = repository.NewWriter(g.Key, w.dir), checkedKey{key: g.Key}
		w.Inherit(siblingsOf(w.dir)...)
	}
	w.Spare = func(all []repository.Backup) []repository.Backup {
		return slices.Concat(restore.BeforeReplacements(all), n.beforeDamage(asked.Volume, all))
	}
	w.AppendOnly = spec.Keep == v1.BackupRetention{}
	w.Recheck = time.Hour
	w.Metered = l.location.Kind != target.Node
	requested := spec.Request != asked.Series.Status.Request
	w.ReplaceArchived = isAskedByUser(asked.Series)
	if requested { // somebody wants to be sure
		w.Recheck = 0
		w.versions.at = time.Time{}
	}
	return do(&round{
		Round: asked, node: n, link: l, target: l.targetFor(g), writer: w.Writer, about: n.about(asked),
		readers: n.readersOf(g), versions: &w.versions, checkedKey: &w.checkedKey,
	})
}

// isAskedByUser reports whether a user waits for a backup, and not only a reboot or an upgrade. Only a user may have
// all the data of an archived backup sent again, since the link may be metered.
func isAskedByUser(s *v1.BackupSeries) bool {
	return policy.UsersRequest(s.Spec.Request) != policy.UsersRequest(s.Status.Request)
}

func (n *Node) about(r backupseries.Round) repository.About {
	spec := &r.Series.Spec
	a := repository.About{
		Site: spec.Site, Node: n.Name(), Warren: n.Version, Epoch: strconv.FormatInt(spec.Epoch, 10), UID: spec.VolumeUID,
	}
	switch {
	case r.Volume != nil:
		a.Turn = r.Volume.Status.Move.Turn
		a.Ancestors = volumes.Ancestors(n.DataDir, n.Cluster(), v1.DataID(spec.Volume, spec.VolumeUID))
		a.Records = volumes.Records(n.DataDir, v1.DataID(spec.Volume, spec.VolumeUID))
	case spec.Content == v1.BackupOfVolume: // this node only counts, whoever has made the backups
		a.Turn = math.MaxInt64
	default: // a takeover creates the series anew, at a revision that the former leader never reaches
		a.Turn = r.Series.Metadata.UID
	}
	return a
}

// content is what a backup is made of. Without a source, the newest backup has it already.
type content struct {
	source repository.Source
	meta   restore.SiteMeta
	// incomplete says what is left out.
	incomplete error
}

func (r *round) backUp(ctx context.Context, has repository.Inventory) (sent int64, err error) {
	if err := r.link.slots.acquire(ctx); err != nil {
		return 0, err
	}
	defer r.link.slots.release()
	if len(has.Kept) > 0 && r.writer.Accepts(has.Kept[0]) {
		has.Kept[0].Problem = nil // or an idle site would export its archived images in each round
	}
	var c content
	switch r.Series.Spec.Content {
	case v1.BackupOfState:
		if c, err = r.node.state(ctx, has); c.source != nil {
			if r.node.BeforeState != nil { // first, so that the check fails if it has seen a newer passphrase
				err = r.node.BeforeState(ctx, r.Series.Spec.Target)
			}
			err = cmp.Or(err, r.node.checkPassphrase(ctx, r.Series.Spec.Target, r.checkedKey))
		}
	case v1.BackupOfImages:
		c, err = r.node.images(ctx, has)
	case v1.BackupOfVolume:
		c, err = r.node.volume(r.Volume, has)
	}
	if err != nil || c.source == nil {
		return 0, cmp.Or(err, c.incomplete)
	}
	if r.about.Meta, err = json.Marshal(c.meta); err != nil {
		return 0, err
	}
	result, err := r.writer.Backup(ctx, r.target, r.about, c.source)
	if err == nil && !result.Unchanged {
		r.node.Log.Info("backup completed", "target", r.Series.Spec.Target, "of", r.Series.Spec.Subject(),
			"id", result.ID, "sent", result.Sent, "pause", result.Pause.String())
	}
	return result.Sent, cmp.Or(err, c.incomplete)
}

func (n *Node) volume(v *v1.Volume, has repository.Inventory) (content, error) {
	machine, err := n.Machine()
	described := meta.New[v1.Volume](v.Metadata.Name)
	described.Metadata.Labels, described.Spec = v.Metadata.Labels, v.Spec
	id := v1.DataID(v.Metadata.Name, v.Metadata.UID)
	step := volumes.LastStep(n.DataDir, id)
	if len(has.Kept) > 0 { // a move does not take the step along
		step = max(step, restore.SiteMetaOf(has.Kept[0]).Step)
	}
	capture := func(ctx context.Context, o blocks.Options) (blocks.Result, error) {
		return machine.CaptureVolume(ctx, id, o)
	}
	return content{source: capture, meta: restore.SiteMeta{Volume: described, Step: step}}, err
}

// newestMeta describes the newest of some backups, if it can be restored.
func newestMeta(all []repository.Backup) restore.SiteMeta {
	if len(all) == 0 || all[0].Problem != nil {
		return restore.SiteMeta{}
	}
	return restore.SiteMetaOf(all[0])
}

func (r *round) describe(has repository.Inventory) (found v1.BackupInventory) {
	timeOf := func(b repository.Backup) time.Time { return b.Time.UTC().Truncate(time.Second) }
	for _, b := range has.Kept {
		if b.Problem != nil {
			continue
		}
		if found.Backups == 0 {
			found.ID, found.Time = b.ID, timeOf(b)
			found.Stored = meta.Bytes(has.Stored - has.ForeignStored)
			found.SameDisk = r.sameDisk()
		}
		found.Backups++
		found.Oldest = timeOf(b)
	}
	found.Foreign = len(has.Foreign) + has.Unreadable
	for _, b := range slices.Backward(has.Foreign) {
		if b.Problem == nil && b.UID == r.about.UID {
			found.ForeignTime = timeOf(b)
		}
	}
	return found
}

func (r *round) sameDisk() bool {
	data := r.node.DataDir
	if r.Series.Spec.Content == v1.BackupOfVolume {
		data = filepath.Join(data, volumes.Folder)
	}
	if r.Volume != nil { // it may have a disk of its own
		data = cmp.Or(r.Volume.Status.Path, data)
	}
	d, isLocal := r.target.(directory)
	return isLocal && d.sharesDiskWith(data)
}
