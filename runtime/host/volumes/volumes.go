// Package volumes stores the data of volumes on this machine: each in a directory that exists completely, or not at all.
//
//	DATA_DIR/volumes/db-17/volume.json   the mark: the directory has the data of a volume
//	DATA_DIR/volumes/db-17/data          what tasks mount
//	DATA_DIR/volumes/kept/db-17          of a volume that was deleted, until another one takes it over
package volumes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/durable"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/mirror"
)

const (
	// Folder is the directory in DATA_DIR with all volumes.
	Folder        = "volumes"
	markFile      = "volume.json"
	contentDir    = "data"
	keptDir       = "kept"
	newPrefix     = ".new-"   // being created
	removedPrefix = ".gone-"  // being removed
	emptyPrefix   = ".empty-" // about to take the place of data that is reset
)

// ErrLost is returned for a volume whose data has disappeared.
var ErrLost = errors.New("its data is lost")

// Store implements host.Volumes.
type Store struct {
	// RetryWithRoom, if set, runs the removal of a volume, and repeats it with some room if the disk is full.
	RetryWithRoom func(work func() error) error
	// Warn reports an event about a volume.
	Warn func(volume, reason, message string)

	folders
	poolKeeper
	log logr.Logger
	// sizes is a map[string]host.VolumeState. Metrics read it without mu, whose holder may hang with the disk.
	sizes atomic.Value
	peers atomic.Pointer[peers]

	mu        sync.Mutex
	changed   func()                 // see OnChange
	volumes   map[string]*volume     // by ID
	known     map[string]host.Volume // by ID, as of the last ReconcileVolumes; nil before the first
	present   []string               // those of them whose data was here
	source    Source
	snapshots *Snapshots // which carry out steps
	keptMu    sync.Mutex // held while kept data is taken or removed
	measuring sync.Mutex // one at a time
	warned    sync.Map   // reasons why sizes are not enforced
}

// volume is the state of a volume.
type volume struct {
	mu      sync.Mutex
	hadData bool // data has existed
	ending  bool // the data is being removed in the background
	end     host.VolumeState
	usage   usage
	freezeState
	copy       incoming
	step       stepState
	conversion *conversion // the last one
	readers
	tracking

	primary  primary
	follower atomic.Pointer[follower] // while this node is the standby
	diverged atomic.Pointer[string]   // kept data that has not been reported yet
	damage   damageState
}

var _ host.Volumes = (*Store)(nil)

// Open returns the store of the node with this data directory.
func Open(dataDir string, log logr.Logger) *Store {
	k := &Store{folders: foldersOf(dataDir), log: log, changed: func() {}, volumes: map[string]*volume{}}
	k.Warn, k.poolMade = func(_, _, _ string) {}, make(chan struct{}, 1)
	if err := k.mountPool(context.Background()); err != nil {
		k.poolState.Store(PoolState{Fault: err.Error()})
	}
	k.keepIndexesOnDisk()
	go k.sweep()
	return k
}

// OnChange sets the function that is called when the result of ReconcileVolumes has changed. It must return at once.
func (k *Store) OnChange(changed func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.changed = changed
}

// Notify calls the function that was given to OnChange.
func (k *Store) Notify() {
	k.mu.Lock()
	changed := k.changed
	k.mu.Unlock()
	changed()
}

// sweep completes interrupted removals.
func (k *Store) sweep() {
	for _, root := range k.roots() {
		k.adoptBaselines(root)
	}
	if err := k.removeGone(); err != nil {
		k.log.Error(err, "cannot remove the data of a deleted volume")
	}
}

func (k *Store) volume(id string) *volume {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.volumes[id] == nil {
		k.volumes[id] = &volume{}
	}
	return k.volumes[id]
}

// Provide returns the directory with the data of a volume for a task that is about to start. If the volume has never had data, it creates the
// directory, and calls fill for its initial content.
func (k *Store) Provide(v host.Volume, fill func(dir string) error) (string, error) {
	x := k.volume(v.ID())
	x.mu.Lock()
	defer x.mu.Unlock()
	if turn, err := k.frozenTurn(v, x); err != nil {
		return "", fmt.Errorf("volume %s: %w", v.Name, err)
	} else if turn != 0 {
		return "", fmt.Errorf("volume %s is moving to another node", v.Name)
	}
	x.cancelReads()
	there, err := k.exists(v, x)
	if there {
		err = k.fillReset(v, fill)
	} else if err == nil {
		if v.Adopt != "" {
			err = k.adopt(v)
		} else {
			err = k.create(v, fill)
		}
		defer k.Notify()
	}
	if errors.Is(err, ErrLost) { // why and restore go by the status of the volume, which would say so only at the next poll
		defer k.Notify()
	}
	if err != nil {
		return "", fmt.Errorf("volume %s: %w", v.Name, err)
	}
	k.mu.Lock()
	x.hadData = true
	k.mu.Unlock()
	k.growPoolForTask(v.ID())
	return k.path(v.ID()), nil
}

func (k *Store) path(id string) string { return filepath.Join(k.find(id), contentDir) }

// exists reports whether the data of a volume exists. It returns an error if the data has disappeared.
func (k *Store) exists(v host.Volume, x *volume) (bool, error) {
	k.mu.Lock()
	made := v.Made || x.hadData
	k.mu.Unlock()
	top := k.find(v.ID())
	_, none := os.Stat(top)
	if errors.Is(none, fs.ErrNotExist) || k.isInBrokenPool(v.ID()) && k.hasJustArrived(v) {
		if err := k.installCopy(v.ID()); err != nil {
			return false, err
		}
		top = k.find(v.ID())
		_, none = os.Stat(top)
	}
	switch {
	case none == nil:
		err := k.check(top)
		return err == nil, err
	case k.isInBrokenPool(v.ID()):
		return false, errors.New(k.PoolState().Fault)
	case !errors.Is(none, fs.ErrNotExist):
		return false, none
	case made:
		return false, k.missingError(v.ID())
	}
	// The leader gives it back as soon as it knows, which it may not yet.
	if kept := k.idsNamed(keptDir, v.Name); v.Adopt == "" && len(kept) > 0 {
		return false, fmt.Errorf("an earlier volume %s left the kept data %s; warrenctl volume adopt %[1]s DATA takes it over, and "+
			"warrenctl volume reset %[1]s starts empty", v.Name, strings.Join(kept, " and "))
	}
	if left := k.idsNamed("", v.Name); v.Adopt == "" && len(left) > 0 {
		return false, fmt.Errorf("%s has data of an earlier volume %s, which is unused; warrenctl volume adopt %[2]s %s takes it over, and "+
			"warrenctl volume reset %[2]s starts empty", k.find(left[0]), v.Name, strings.Join(left, " or "))
	}
	return false, nil
}

// hasJustArrived reports whether the copy was sealed for the volume's last move, so that no data here can be newer.
func (k *Store) hasJustArrived(v host.Volume) bool {
	sealed := arrivalTurn(k.copyDir(v.ID()))
	return sealed != 0 && sealed+1 == v.Turn
}

// missingError says that data is lost. It names the data of volumes with the same name: a recovered cluster may know one that was deleted since.
func (k *Store) missingError(id string) error {
	err := fmt.Errorf("%w: %s is missing; if its disk is not mounted, mount it", ErrLost, filepath.Join(k.dir, id))
	if others := k.otherData(id); len(others) > 0 {
		return fmt.Errorf("%w; the node has %s of volumes with this name, which warrenctl volume adopt takes over", err, strings.Join(others, ", "))
	}
	return err
}

// otherData returns the data here that volumes with the same name have left.
func (k *Store) otherData(id string) []string {
	stray := slices.DeleteFunc(k.idsNamed("", nameOf(id)), func(other string) bool { return other == id })
	return append(stray, k.idsNamed(keptDir, nameOf(id))...)
}

// create creates the data of a volume, from the beginning if it was interrupted. The directory gets its name when everything is on disk.
func (k *Store) create(v host.Volume, fill func(string) error) (err error) {
	if err := makeDir(k.dir); err != nil {
		return err
	}
	if err := k.removeAll(newPrefix + v.ID()); err != nil {
		return err
	}
	tmp := filepath.Join(k.rootFor(v), newPrefix+v.ID())
	defer func() {
		if err != nil { // the disk may need the space
			err = errors.Join(err, os.RemoveAll(tmp))
		}
	}()
	if err := os.MkdirAll(filepath.Join(tmp, contentDir), 0o755); err != nil {
		return err
	}
	if err := k.assignProject(filepath.Join(tmp, contentDir)); err != nil {
		return err
	}
	if err := fill(filepath.Join(tmp, contentDir)); err != nil {
		return err
	}
	about, err := json.Marshal(markContent{Volume: v.Name, UID: v.UID, Made: time.Now().UTC().Truncate(time.Second), Records: v.Records})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(tmp, markFile), about, 0o600); err != nil {
		return err
	}
	if err := mirror.Sync(tmp); err != nil {
		return err
	}
	return k.rename(tmp, v.ID())
}

func orNone(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, ", ")
}

// makeDir creates a directory that survives a power cut.
func makeDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(dir))
}

// replaceEmptyDir renames a directory to the name of an empty one, which os.Rename refuses.
func replaceEmptyDir(from, to string) error {
	if err := unix.Rename(from, to); err != nil {
		return fmt.Errorf("rename %s to %s: %w", from, to, err)
	}
	return durable.SyncDir(filepath.Dir(to))
}

// ReconcileVolumes implements host.Volumes.
func (k *Store) ReconcileVolumes(_ context.Context, all []host.Volume) []host.VolumeState {
	k.setKnown(all)
	k.stopFollowing()
	k.stopConverting()
	k.promiseSizes(all)
	k.noteRepairs() // also without a volume, or the next one to arrive would count as damaged
	out := make([]host.VolumeState, len(all))
	for i, v := range all {
		x := k.volume(v.ID())
		if v.Ends != "" {
			out[i] = k.startRetire(v, x)
			continue
		}
		var s host.VolumeState
		s.Conversion, s.Step = k.reconcileConversion(v, x)
		if v.Move != "" && v.Move != host.MoveFreeze {
			out[i] = x.withDiverged(k.reconcileCopy(v, x))
			continue
		}
		if v.Step.Turn != 0 && !isConversionStep(v) {
			s.Step = k.startStep(v, x)
		}
		if s.Step.Turn != v.Step.Turn {
			continue
		}
		turn, stuck := k.frozenTurn(v, x)
		s.Still = turn
		made, err := k.exists(v, x)
		k.noteReadError(v.ID(), err)
		s.Path, s.Damage = k.path(v.ID()), k.reconcileDamage(v)
		if s.Made = made; err != nil {
			s.Problem = err.Error()
		} else if stuck != nil {
			s.Problem = stuck.Error()
		}
		if made || x.primary.reportsRestore(v.Standby) {
			s.Standby = k.reportPrimary(v)
		}
		if made {
			if s.Storage = k.storageOf(s.Path); readMark(filepath.Dir(s.Path)).OwnDisk {
				s.Storage = v1.StorageOwnDisk
			}
			if s.Enforced, err = setLimit(s.Path, v.Size); err != nil {
				k.warnNotEnforced(err)
			}
			k.measure(v.ID(), v.Size, x, &s)
			if x.mu.TryLock() { // otherwise the next call stores them, within a minute
				k.storeRecords(v)
				x.mu.Unlock()
			}
		}
		out[i] = s
	}
	sizes, present := map[string]host.VolumeState{}, []string(nil)
	for i, v := range all {
		if out[i].Made {
			present = append(present, v.ID())
		}
		if out[i].Measured {
			sizes[v.Name] = out[i]
		}
	}
	k.sizes.Store(sizes)
	k.mu.Lock()
	k.present = present
	k.expireBaselines()
	k.mu.Unlock()
	return out
}

// Sizes returns the states of the volumes here by name, as of the last ReconcileVolumes.
func (k *Store) Sizes() map[string]host.VolumeState {
	sizes, _ := k.sizes.Load().(map[string]host.VolumeState)
	return sizes
}

// nameOf returns the name of the volume that an ID belongs to, or "" for other directories, like lost+found.
func nameOf(id string) string {
	at := strings.LastIndexByte(id, '-')
	if at < 1 || id[0] == '.' {
		return ""
	}
	if _, err := strconv.ParseUint(id[at+1:], 10, 63); err != nil {
		return ""
	}
	return id[:at]
}

// idsIn returns the volumes in a folder.
func idsIn(dir string) (names []string) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() && nameOf(e.Name()) != "" {
			names = append(names, e.Name())
		}
	}
	return names
}
