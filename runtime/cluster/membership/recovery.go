package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/backup"
	"warren.io/warren/runtime/cluster/removal"
	"warren.io/warren/runtime/host/volumes"
	"warren.io/warren/runtime/host/volumes/pool"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/policy"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/durable"
	"warren.io/warren/runtime/store/etcd"
	"warren.io/warren/runtime/store/migrations"
)

// Recovery recovers or checks the store of a node that does not run.
type Recovery struct {
	DataDir, RunDir string
	// From is a backup, which one of the passphrases opens. Without it, the store that is there is used.
	From        string
	Passphrases []string
	// Force replaces the store and the keys that are there. With Alone, it leaves other managers that go on.
	Force bool
	// Alone makes this manager the only one, with what its store has.
	Alone bool
	// Standing, if set, is Rehearsal or TakesOver: what the backup is restored for. Without From, it changes that.
	Standing pki.Standing
	// Confirm, if not nil, asks a person whether the site of the backup is lost.
	Confirm func(context.Context) bool
	// StopUnknown lets the next run stop the tasks that the recovered store does not know.
	StopUnknown bool
	// WithoutDisk gives up a missing disk. The node starts with the backup, or with what its data directory has now.
	WithoutDisk bool
	// AcceptHardware makes this machine the one that the node belongs on.
	AcceptHardware bool
	// Progress, if not nil, gets what a recovery from a backup would print: its plan, warnings and progress.
	Progress io.Writer
}

// Stdout returns where the plan is printed.
func (r Recovery) Stdout() io.Writer { return cmp.Or[io.Writer](r.Progress, os.Stdout) }

// Stderr returns where warnings and progress are printed.
func (r Recovery) Stderr() io.Writer { return cmp.Or[io.Writer](r.Progress, os.Stderr) }

// Warn prints a warning.
func (r Recovery) Warn(text string) { _, _ = fmt.Fprintln(r.Stderr(), "warning:", text) }

// Run recovers the store, or checks it if nothing is to be recovered.
func (r Recovery) Run(ctx context.Context) error {
	var err error
	switch missing := CheckDisks(r.DataDir); {
	case r.WithoutDisk && r.From == "":
		err = r.continueWithoutDisk()
	case missing != nil && !r.WithoutDisk:
		err = missing
	case r.AcceptHardware:
		err = r.Locked(r.acceptHardware)
	case r.Alone:
		err = r.Locked(func() error {
			if err := r.checkOthersLost(ctx); err != nil {
				return err
			}
			return r.recoverAlone(ctx)
		})
	case r.StopUnknown:
		err = r.Locked(r.releaseHold)
	case r.From == "" && r.Standing != "":
		err = r.Locked(r.setStanding)
	case r.From == "":
		err = r.Locked(func() error { return r.Check(ctx) })
	default:
		err = r.recoverBackup(ctx)
	}
	if err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

// Locked calls a function while no other process can use the data directory.
func (r Recovery) Locked(do func() error) error {
	if _, err := os.Stat(r.DataDir); r.From == "" && err != nil {
		return err
	}
	lock, err := LockDir(r.DataDir, 0o700)
	if errors.Is(err, ErrLocked) {
		return fmt.Errorf("warren is running with data directory %s; try: warren stop", r.DataDir)
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := migrations.CheckDirectory(r.DataDir); err != nil {
		return err
	}
	return do()
}

// EtcdDir returns the directory of the store.
func (r Recovery) EtcdDir() string { return filepath.Join(r.DataDir, "etcd") }

// KeysDir returns the directory of the keys.
func (r Recovery) KeysDir() string { return filepath.Join(r.DataDir, "keys") }

// EtcdConfig returns the configuration of the member with a name whose store is in dir.
func EtcdConfig(dir, name string) etcd.Config {
	return etcd.Config{DataDir: dir, Name: name, Kinds: v1.Kinds, Log: logr.Discard(), Skippable: []string{v1.EventKind.Name}}
}

func (r Recovery) releaseHold() error {
	id, err := ReadIdentity(r.DataDir)
	if err != nil {
		return err
	}
	if !id.Hold {
		return errors.New("no task is held: the store knows every task on this machine")
	}
	id.Hold = false
	fmt.Fprintln(os.Stderr, "tasks that the recovered store does not know are stopped by the next warren run")
	return id.Save(r.DataDir)
}

// Check says whether the store that is there can be used.
func (r Recovery) Check(ctx context.Context) error {
	id, err := ReadIdentity(r.DataDir)
	switch {
	case err != nil:
		return err
	case len(id.Managers) > 0:
		return fmt.Errorf("node %s is one of several managers: %s; while a majority of them is running, nothing has to be recovered: warren run\n"+
			"try: warren recover --alone, only if the others are lost for good", id.Name, strings.Join(id.Managers, ", "))
	case !etcd.Exists(r.EtcdDir()):
		return fmt.Errorf("there is no store in %s; try: warren recover --from BACKUP", r.EtcdDir())
	}
	m, err := etcd.Start(ctx, EtcdConfig(r.EtcdDir(), id.Name))
	if err != nil {
		return fmt.Errorf("%w; try: warren recover --from BACKUP --force", err)
	}
	all, rev, err := m.Store().List(ctx)
	if err == nil {
		if err = checkCluster(r.EtcdDir(), all, rev, id); err != nil {
			err = fmt.Errorf("%w; try: warren recover --from BACKUP --force", err)
		}
	}
	if err == nil {
		fmt.Printf("the store of node %s is healthy: %d resources at revision %d; it is the only member, nothing has to be recovered\n", id.Name, len(all), rev)
	}
	return errors.Join(err, m.Close())
}

// ErrWrongCluster means that a store does not belong to the cluster of the node.
var ErrWrongCluster = errors.New("store belongs to another cluster")

// checkCluster fails if what was read from a store is not of the node's cluster, or is of an empty store that a start has made since.
func checkCluster(dir string, all []meta.Object, rev store.Revision, id Identity) error {
	i := slices.IndexFunc(all, func(o meta.Object) bool { return o.Key() == clusterKey })
	if i < 0 {
		return fmt.Errorf("the store in %s belongs to no cluster", dir)
	}
	if cluster := all[i].(*v1.Cluster).Spec.ID; cluster != id.Cluster || rev < id.Epoch {
		return fmt.Errorf("%w: node %s belongs to cluster %s since revision %d, but the store belongs to %s at revision %d", ErrWrongCluster, id.Name, id.Cluster, id.Epoch, cluster, rev)
	}
	return nil
}

// recoveryHint returns the commands that give a store to a manager without others.
func recoveryHint(ctx context.Context, c etcd.Config, id Identity) string {
	c.Log = logr.Discard()
	all, rev, err := etcd.ReadOffline(ctx, c, c.DataDir+".copy")
	if err == nil {
		err = checkCluster(c.DataDir, all, rev, id)
	}
	switch {
	case errors.Is(err, store.ErrNoSpace):
		return "make room for a copy of " + c.DataDir + ", then warren recover --alone, which salvages what can be read, or warren recover --from BACKUP --force"
	case err != nil:
		return "warren recover --from BACKUP --force; the existing data is unreadable. Without a backup: warren reset, and start over"
	}
	return "warren recover --alone, which salvages what can be read, or warren recover --from BACKUP --force"
}

// lostTimeout is how long another manager may take to answer before it counts as lost.
const lostTimeout = 3 * time.Second

// checkOthersLost fails if other managers go on without this one: what they have written since would be lost.
func (r Recovery) checkOthersLost(ctx context.Context) error {
	id, err := ReadIdentity(r.DataDir)
	if err != nil || r.Force {
		return err
	}
	as, err := pki.OpenNode(filepath.Join(r.DataDir, "keys"))
	if err != nil {
		return nil // it has no key to ask with
	}
	for _, address := range id.Managers {
		ctx, cancel := context.WithTimeout(ctx, lostTimeout)
		_, err := listManagers(ctx, address, as, true)
		if cancel(); err == nil {
			return fmt.Errorf("the manager at %s and others are running without this one, and nothing is lost\ntry: warren run, to join them again; or --force, to abandon their state", address)
		}
	}
	return nil
}

// recoverAlone makes a new store for this manager alone, of what its store has.
func (r Recovery) recoverAlone(ctx context.Context) error {
	id, err := ReadIdentity(r.DataDir)
	switch {
	case err != nil:
		return err
	case id.IsWorker():
		return fmt.Errorf("node %s is a worker and has no store; try: warren recover --from BACKUP, or a manager's directory", id.Name)
	}
	all, rev, err := etcd.ReadOffline(ctx, EtcdConfig(r.EtcdDir(), id.Name), r.EtcdDir()+".copy")
	if err == nil {
		err = checkCluster(r.EtcdDir(), all, rev, id)
	}
	if errors.Is(err, store.ErrNoSpace) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; try: warren recover --from BACKUP --force", err)
	}
	now := time.Now()
	if id.IsReplaced() { // its successor is the site
		id.Origin.Standing = pki.StoreRehearsal
	}
	id.Standbys, id.TakingOver = nil, false
	id.Epoch, id.Hold, id.Managers, id.Leases = NewEpoch(max(rev, id.Epoch, id.ReplacedAt), now, now), true, nil, longestLease(all)
	id.Origin = id.Origin.continued(id.Epoch)
	if err := r.restore(ctx, id, all); err != nil {
		return err
	}
	if err := id.Save(r.DataDir); err != nil {
		return err
	}
	old, err := r.replaceStore(id.Epoch)
	if err != nil {
		return err
	}
	fmt.Printf("node %s is the only manager of cluster %s: %d resources; its store begins at revision %d\n", id.Name, id.Cluster, len(all), id.Epoch)
	r.printStanding(id)
	fmt.Fprintf(os.Stderr, "the previous store is kept in %s; remove it when all is well\nmanagers that come back join this one automatically; remove those that do not: warrenctl node rm\nnow: warren run\n", old)
	return nil
}

// recoverBackup makes a data directory from a backup. It writes the identity before it replaces the store: after a kill in between, warren finds a
// store from before the epoch, or none, and does not take part until this is done again. A kill before that changes nothing.
func (r Recovery) recoverBackup(ctx context.Context) error {
	b, all, err := r.PlanFile()
	if err == nil {
		err = r.CheckEmpty()
	}
	if err != nil {
		return err
	}
	return r.Locked(func() error {
		if err := r.CheckSiteOfFileLost(ctx, b, all); err != nil {
			return err
		}
		if err := r.ConfirmLoss(ctx, b); err != nil {
			return err
		}
		if err := r.Install(ctx, b, all, func(Identity) error { return nil }); err != nil {
			return err
		}
		return r.ExpectPresentDisks()
	})
}

// PlanFile reads the backup file, and says what a recovery from it gives up.
func (r Recovery) PlanFile() (*backup.Backup, []meta.Object, error) {
	b, err := backup.Open(r.From, r.Passphrases...)
	if err != nil {
		return nil, nil, err
	}
	all, err := b.Decode(v1.Kinds)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", r.From, err)
	}
	_, _ = fmt.Fprintf(r.Stderr(), "%s has the state from %s, %s ago, and no volumes; later changes of the state are given up\n",
		r.From, b.Created.UTC().Format(time.RFC3339), v1.Age(b.Created, time.Now()))
	for _, warning := range backup.LocalDataWarnings(all) {
		r.Warn(warning)
	}
	return b, all, nil
}

// CheckEmpty fails if something would be overwritten without Force, or if there are tasks that the node could not take over.
func (r Recovery) CheckEmpty() error {
	if r.Force {
		return nil
	}
	entries, err := os.ReadDir(r.DataDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.Name() == "lost+found" { // of a new disk
			continue
		}
		hasVolumes := e.Name() == volumes.Folder || e.Name() == pool.Folder
		if e.Name() != LockFile && !hasVolumes { // the data of volumes stays as it is
			return fmt.Errorf("%s is not empty: it has %s; with --force its store and keys are replaced", r.DataDir, e.Name())
		}
	}
	if left, _ := os.ReadDir(filepath.Join(r.RunDir, "tasks")); len(left) > 0 {
		return fmt.Errorf("tasks are running under %s whose data directory is not %s; recover into theirs with --force, or restart the machine", r.RunDir, r.DataDir)
	}
	return nil
}

// Install writes the identity, the keys and the store. It calls complete just before the store is put in place.
func (r Recovery) Install(ctx context.Context, b *backup.Backup, all []meta.Object, complete func(Identity) error) error {
	id, err := ReadIdentity(r.DataDir)
	isNew := err != nil
	if isNew {
		id = Identity{Name: b.Node}
	}
	id.Standbys, id.TakingOver = nil, false
	id.Role, id.Managers, id.Leases = "", nil, longestLease(all) // other managers have the store from before
	id.Cluster, id.Epoch, id.Hold = b.Cluster, NewEpoch(max(b.Revision, id.Epoch, id.ReplacedAt), b.Created, time.Now()), true
	id.Origin = r.origin(all, id.Epoch)
	id.Superseded = id.Superseded || !isNew && r.Standing == pki.StoreRehearsal
	if isNew { // warren must not take half a recovery for an empty directory, in which to begin a cluster
		if err := id.Save(r.DataDir); err != nil {
			return err
		}
	}
	all = policy.MarkRecoveredSets(removal.WithRecoveredNode(all, id.Name, b.Created, time.Now()), b.Created, time.Now())
	if err := r.restore(ctx, id, withoutBrowsers(withoutUpgradeTurns(all))); err != nil {
		return err
	}
	keys := r.KeysDir()
	if err := errors.Join(os.MkdirAll(keys, 0o700), id.Save(r.DataDir)); err != nil {
		return err
	}
	if err := removeOtherKeys(keys, b.Files); err != nil {
		return err
	}
	for _, f := range b.Files {
		if err := durable.Write(filepath.Join(keys, f.Name), f.Data); err != nil {
			return err
		}
	}
	if err := complete(id); err != nil {
		return err
	}
	old, err := r.replaceStore(id.Epoch)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(r.Stdout(), "node %s of cluster %s is recovered: %d resources of %s; its store begins at revision %d\n",
		id.Name, id.Cluster, len(all), b.Created.UTC().Format(time.RFC3339), id.Epoch)
	r.printStanding(id)
	if old != "" {
		_, _ = fmt.Fprintf(r.Stderr(), "the previous store is kept in %s; remove it when all is well\n", old)
	}
	_, _ = fmt.Fprint(r.Stderr(), accessWarning(all), nodesWarning(all, id.Name))
	if r.Progress == nil { // somebody at a terminal has started the recovery
		fmt.Fprintln(os.Stderr, "now: warren run")
	}
	return nil
}

// withoutBrowsers ends the logins of browsers in a backup. Nobody could repeat a later logout, since its key is gone.
func withoutBrowsers(all []meta.Object) []meta.Object {
	all = slices.Clone(all)
	for i, o := range all {
		if u, ok := o.(*v1.User); ok {
			u = meta.CloneOf(u)
			pki.LogOutBrowsers(u)
			all[i] = u
		}
	}
	return all
}

// accessWarning names those whom a backup lets in, or returns "". It cannot know who was removed later.
func accessWarning(all []meta.Object) string {
	var names []string
	for _, o := range all {
		switch o := o.(type) {
		case *v1.User:
			names = append(names, fmt.Sprintf("user/%s (%s)", o.Metadata.Name, o.Spec.Role))
		case *v1.Token:
			if !o.Status.Expired && !v1.TokenUsedUp(o) {
				names = append(names, fmt.Sprintf("token/%s (%s)", o.Metadata.Name, o.Spec.Role))
			}
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "warning: these are back, even if they were removed after the backup: " + strings.Join(names, ", ") +
		"\nrepeat each later warrenctl user rm and token revoke, and check that the site relay repeats each site revoke\n"
}

// nodesWarning does the same for the other machines. The record of removed keys is as old as the backup.
func nodesWarning(all []meta.Object, self string) string {
	var names []string
	for _, o := range all {
		if key := o.Key(); key.Kind == v1.NodeKind.Name && key.Name != self {
			names = append(names, key.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "warning: these nodes can connect again, even if they were removed after the backup: " + strings.Join(names, ", ") +
		"\nrepeat each later warrenctl node rm; if that was for a stolen machine: warrenctl help stolen-machine\n"
}

// removeOtherKeys removes the cluster's keys that are not in a backup. With the authority's key in two forms, nobody could tell which one counts.
func removeOtherKeys(dir string, files []backup.File) error {
	if len(files) == 0 {
		return nil
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		kept := slices.ContainsFunc(files, func(f backup.File) bool { return f.Name == e.Name() })
		if backup.IsKeyFile(e.Name()) && !kept {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

func (r Recovery) newStoreDir() string { return r.EtcdDir() + ".recovered" }

// restore makes the new store beside the one that is there.
func (r Recovery) restore(ctx context.Context, id Identity, all []meta.Object) error {
	if err := os.RemoveAll(r.newStoreDir()); err != nil {
		return err
	}
	all = removal.Recovered(withoutBackupStatus(all, id.BackupEpoch()), id.Name)
	if slices.ContainsFunc(all, func(o meta.Object) bool { return isStandbyManager(o, id.Name) }) {
		all = withOnlyVoter(all, id.Name)
	}
	return etcd.Restore(ctx, EtcdConfig(r.newStoreDir(), id.Name), asRecovered(all, time.Now()), id.Epoch)
}

// replaceStore sets the old store aside and puts the new one in its place.
func (r Recovery) replaceStore(epoch store.Revision) (old string, err error) {
	if _, err := os.Stat(r.EtcdDir()); err == nil {
		old = fmt.Sprintf("%s.before-%d", r.EtcdDir(), epoch)
		if err := os.Rename(r.EtcdDir(), old); err != nil {
			return "", err
		}
	}
	if err := os.Rename(r.newStoreDir(), r.EtcdDir()); err != nil {
		return "", err
	}
	return old, durable.SyncDir(r.DataDir)
}

// longestLease returns how long a task may go on writing after a store was lost, also one that the recovered store does not know.
func longestLease(all []meta.Object) (longest meta.Duration) {
	for _, o := range all {
		switch x := o.(type) {
		case *v1.Cluster:
			longest = max(longest, x.Spec.DownAfter)
		case *v1.Task:
			for m := range x.Spec.AllMounts() {
				if m.Exclusive() {
					longest = max(longest, m.Share.Lease)
				}
			}
		}
	}
	return longest
}

// maxCommitRate is more commits in a second than any cluster makes for long.
const maxCommitRate = 1000

// NewEpoch returns the revision at which a recovered store begins: higher than any that a store of this cluster has had, also after the backup or in
// an earlier recovery. So it comes from the clock, or from the backup if the clock is wrong.
func NewEpoch(last store.Revision, created, now time.Time) store.Revision {
	if now.Before(created) {
		now = created
	}
	return max(now.Unix()*maxCommitRate, last+maxCommitRate*maxCommitRate)
}
