package volumefiles

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/volumebackup"
)

// Scheduler implements host.BackupScheduler. It creates one backup at a time.
type Scheduler struct {
	Store
	Log logr.Logger
	// OpenSecret decrypts a Secret that was delivered to this node.
	OpenSecret func(host.Source) (map[string][]byte, error)
	// Background runs a function in the background, for as long as the node runs.
	Background func(do func(context.Context))
	// OnChange is called when a listing has changed.
	OnChange func()

	failures atomic.Int64

	sequential  sync.Mutex
	interrupted map[string]unfinishedBackup // by the ID of the volume's data; guarded by sequential
	sets        map[setKey]*unfinishedSet   // likewise

	mu      sync.Mutex
	watched map[string]*watchedDir
}

// unfinishedBackup is what the next attempt needs to continue a backup.
type unfinishedBackup struct {
	blocks   *encryption.Blocks
	snapshot string
}

// ReconcileBackups implements host.BackupScheduler.
func (p *Scheduler) ReconcileBackups(ctx context.Context, jobs []host.BackupJob) []host.BackupState {
	p.sequential.Lock()
	defer p.sequential.Unlock()
	if p.interrupted == nil {
		p.interrupted, p.sets = map[string]unfinishedBackup{}, map[setKey]*unfinishedSet{}
	}
	out := make([]host.BackupState, len(jobs))
	for i, j := range jobs {
		if !j.Due {
			continue
		}
		s, err := p.backUp(ctx, j)
		if out[i] = s; err == nil {
			p.Log.Info("backup of a volume completed", "volume", j.Data, "file", s.File)
			continue
		}
		out[i] = host.BackupState{Problem: err.Error(), Unavailable: s.Unavailable}
		if ctx.Err() == nil { // otherwise warren is stopping, and the backup continues after the next start
			p.failures.Add(1)
			p.Log.Error(err, "backup of a volume failed, trying again", "volume", j.Data)
		}
	}
	return out
}

// Failures returns the number of failed attempts since warren started.
func (p *Scheduler) Failures() int { return int(p.failures.Load()) }

// backUp continues an interrupted backup, or starts a new one. Older backups are removed when this one is complete and verified.
func (p *Scheduler) backUp(ctx context.Context, j host.BackupJob) (s host.BackupState, err error) {
	passphrase, err := p.passphrase(j)
	if err != nil {
		return host.BackupState{Unavailable: true}, err
	}
	if len(j.With) > 0 {
		return p.backUpSet(ctx, j, passphrase)
	}
	b, snapshot, err := p.resume(ctx, j, passphrase)
	if err != nil {
		return host.BackupState{Unavailable: true}, err
	}
	var written atomic.Bool
	save := func(ctx context.Context, src source) (err error) {
		p.interrupted[j.Data] = unfinishedBackup{src.Blocks, src.About.Snapshot}
		s.Time = src.About.Created
		if !volumes.DamagedSince(p.DataDir, j.Data).IsZero() {
			j.Keep = keepUndamaged
		}
		s.File, err = p.Create(ctx, src, Destination{Directory: j.Directory, Node: j.Node, Keep: j.Keep}, func(int64) error {
			written.Store(true)
			return nil
		})
		return err
	}
	err = p.withSource(ctx, j.Data, snapshot, b, save)
	if errors.Is(err, host.ErrNoFile) && snapshot != "" { // the interruption was too long
		snapshot = ""
		if b, err = encryption.NewBlocks(passphrase); err == nil {
			err = p.withSource(ctx, j.Data, "", b, save)
		}
	}
	if err != nil {
		return host.BackupState{Unavailable: snapshot != "" && !written.Load()}, err
	}
	if err := p.removeSnapshot(ctx, j.Data, p.interrupted[j.Data].snapshot); err != nil { // the backup is complete; the next one tries again
		p.Log.Error(err, "cannot remove the snapshot used for a backup", "volume", j.Data)
	}
	delete(p.interrupted, j.Data)
	return s, nil
}

func (p *Scheduler) passphrase(j host.BackupJob) (string, error) {
	secret := j.VolumeBackup.Passphrase
	values, err := p.OpenSecret(j.Passphrase)
	if err != nil {
		return "", fmt.Errorf("secret %s: %w", secret.Secret, err)
	}
	text := encryption.ParsePassphrase(values[secret.Key])
	if text == "" {
		return "", fmt.Errorf("secret %s has no key %s, which should be the passphrase", secret.Secret, secret.Key)
	}
	return text, nil
}

// resume returns the encryption and the snapshot of an interrupted backup, or a new encryption and no snapshot if there is none.
func (p *Scheduler) resume(ctx context.Context, j host.BackupJob, passphrase string) (*encryption.Blocks, string, error) {
	if x, ok := p.interrupted[j.Data]; ok {
		if b, err := encryption.OpenBlocks(x.blocks.Header(), passphrase); err == nil { // the passphrase has not changed
			return b, x.snapshot, nil
		}
	}
	if j.Node == "" || j.Node == p.Node { // warren was restarted meanwhile
		root, _, err := p.openMounted(j.Directory)
		if err != nil {
			return nil, "", err
		}
		defer root.Close()
		if f, err := root.Open(volumebackup.PartialName(p.Cluster, j.Data)); err == nil {
			defer f.Close()
			if r, err := volumebackup.Open(contextReader{ctx, f}, passphrase); err == nil {
				return r.Blocks, r.About.Snapshot, nil
			}
		}
	}
	b, err := encryption.NewBlocks(passphrase)
	return b, "", err
}
