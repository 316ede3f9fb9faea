package backups

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/runtime/encryption"
	"warren.io/warren/runtime/host"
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
	// OnChange is called when a backup has ended.
	OnChange func()

	mu         sync.Mutex
	sequential sync.Mutex
	jobs       map[string]*job // by the ID of the volume's data
	failures   int             // failed attempts
	watched    map[string]*watchedDir
}

// job is the state of a volume's scheduled backups.
type job struct {
	running      bool
	last         host.BackupState
	to           Destination
	began, ended time.Time // the last attempt
	// blocks and snapshot are those of an interrupted backup. Only the running attempt uses them.
	blocks   *encryption.Blocks
	snapshot string
}

// retryAfter is the wait after a failed attempt.
const retryAfter = time.Minute

// ReconcileBackups implements host.BackupScheduler.
func (p *Scheduler) ReconcileBackups(_ context.Context, jobs []host.BackupJob) []host.BackupState {
	out := make([]host.BackupState, len(jobs))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.jobs == nil {
		p.jobs = map[string]*job{}
	}
	for i, j := range jobs {
		x, to := p.jobs[j.Data], Destination{Directory: j.Directory, Node: j.Node}
		if x == nil {
			x = &job{to: to}
			p.jobs[j.Data] = x
		}
		out[i] = x.last
		fresh := x.last.File != "" && !x.last.Time.Equal(j.Last) // the agent is about to report it
		waits := x.last.Problem != "" && time.Since(x.ended) < min(retryAfter, time.Duration(j.Every))
		// A backup that is gone is due at once. Whoever moves each file away must not get one every minute.
		tooSoon := x.last.File != "" && time.Since(x.began) < time.Duration(j.Every)/4
		due := (j.Due || x.last.Problem != "") && !waits && !tooSoon
		redirected := x.to != to && !j.Last.IsZero()
		if (due || redirected) && !x.running && !fresh {
			x.running, x.to, x.began = true, to, time.Now()
			p.Background(func(ctx context.Context) { p.run(ctx, j, x) })
		}
	}
	return out
}

func (p *Scheduler) run(ctx context.Context, j host.BackupJob, x *job) {
	p.sequential.Lock()
	s, err := p.backUp(ctx, j, x)
	p.sequential.Unlock()
	if ctx.Err() != nil {
		return // warren is stopping; the backup continues after the next start
	}
	if err != nil {
		s = host.BackupState{Problem: err.Error()}
		p.Log.Error(err, "backup of a volume failed, trying again", "volume", j.Data)
	} else {
		p.Log.Info("backup of a volume completed", "volume", j.Data, "file", s.File)
	}
	p.mu.Lock()
	x.running, x.last, x.ended = false, s, time.Now()
	if err != nil {
		p.failures++
	}
	p.mu.Unlock()
	p.OnChange()
}

// Failures returns the number of failed attempts since warren started.
func (p *Scheduler) Failures() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failures
}

// backUp continues an interrupted backup, or starts a new one. Older backups are removed when this one is complete and verified.
func (p *Scheduler) backUp(ctx context.Context, j host.BackupJob, x *job) (s host.BackupState, err error) {
	passphrase, err := p.passphrase(j)
	if err != nil {
		return s, err
	}
	b, snapshot, err := p.resume(ctx, j, x, passphrase)
	if err != nil {
		return s, err
	}
	save := func(ctx context.Context, src source) error {
		x.blocks, x.snapshot = src.Blocks, src.About.Snapshot
		file, err := p.Create(ctx, src, Destination{Directory: j.Directory, Node: j.Node, Keep: j.Keep}, func(int64) error { return nil })
		s = host.BackupState{Time: src.About.Created, File: file}
		return err
	}
	err = p.withSource(ctx, j.Data, snapshot, b, save)
	if errors.Is(err, host.ErrNoFile) && snapshot != "" { // the interruption was too long
		if b, err = encryption.NewBlocks(passphrase); err == nil {
			err = p.withSource(ctx, j.Data, "", b, save)
		}
	}
	if err != nil {
		return host.BackupState{}, err
	}
	x.blocks = nil
	if err := p.removeSnapshot(ctx, j.Data, x.snapshot); err != nil { // the backup is complete; the next one tries again
		p.Log.Error(err, "cannot remove the snapshot used for a backup", "volume", j.Data)
	}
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
func (p *Scheduler) resume(ctx context.Context, j host.BackupJob, x *job, passphrase string) (*encryption.Blocks, string, error) {
	if x.blocks != nil {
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
