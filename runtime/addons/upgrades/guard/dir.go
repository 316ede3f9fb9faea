package guard

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"warren.io/warren/runtime/addons/upgrades/upgrade"
	"warren.io/warren/runtime/bundle/release"
	"warren.io/warren/runtime/internal/stall"
	"warren.io/warren/runtime/store/durable"
)

// Dir has the state file, and a directory for each stored program. It does not exist before the first upgrade.
type Dir string

// DirIn returns the Dir of a data directory.
func DirIn(dataDir string) Dir { return Dir(filepath.Join(dataDir, "programs")) }

const (
	stateName   = "state.json"
	stateFormat = 1
	// readTimeout is how long a start waits for a stalled disk. The node reads the state again when the disk answers.
	readTimeout = 3 * time.Second
)

type stateFile struct {
	Format int `json:"format"`
	upgrade.State
}

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

var errDamaged = errors.New("is damaged")

// checkOwner refuses a directory that others can write, since the state says what root runs.
func (d Dir) checkOwner() error {
	info, err := os.Stat(string(d))
	if err != nil {
		return err
	}
	if int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() || info.Mode()&0o022 != 0 {
		return fmt.Errorf("other users can write to %s; try: chown root: %[1]s && chmod 700 %[1]s", d)
	}
	return nil
}

func (d Dir) load() (upgrade.State, error) {
	if err := d.checkOwner(); err != nil {
		return upgrade.State{}, err
	}
	text, err := os.ReadFile(d.path(stateName))
	if err != nil {
		return upgrade.State{}, err
	}
	var file stateFile
	if err := json.Unmarshal(text, &file); err != nil {
		return upgrade.State{}, fmt.Errorf("%s %w: %w", d.path(stateName), errDamaged, err)
	}
	return file.State, nil
}

// guessConfirmed is for a state that cannot be read. If a stored program allows no way back to base, another program
// has fetched it, so the node has been upgraded. It then returns the oldest newer one, without a Dir to run it from.
func (d Dir) guessConfirmed(base upgrade.Program) upgrade.Program {
	var oldest upgrade.Program
	rollbackTo := ""
	entries, _ := os.ReadDir(string(d))
	for _, e := range entries {
		s, err := release.ReadStatement(d.path(e.Name()))
		p := upgrade.Program{Version: s.Version, Built: s.Built}
		if err != nil || !p.Supersedes(base.Build()) {
			continue
		}
		if !oldest.Exists() || oldest.Supersedes(p.Build()) {
			oldest = p
		}
		if s.CheckRollback(base.Version) != nil {
			rollbackTo = s.RollbackTo
		}
	}
	if rollbackTo == "" {
		return upgrade.Program{}
	}
	oldest.RollbackTo = rollbackTo
	return oldest
}

// within gives up on f if the disk is stalled.
func within[T any](timeout time.Duration, f func() (T, error)) (T, error) {
	var result, zero T
	err := new(stall.Guard).Within(timeout, func() (err error) {
		result, err = f()
		return err
	})
	if err != nil {
		return zero, err
	}
	return result, nil
}

// update changes the state under a lock, since a guard and its child both write it.
// change gets the zero State if it is missing or damaged, and reports whether to write.
func (d Dir) update(change func(*upgrade.State) bool) error {
	lock, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", d, err)
	}
	state, err := d.load()
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, errDamaged) {
		return err
	}
	if !change(&state) {
		return nil
	}
	text, err := json.MarshalIndent(stateFile{stateFormat, state}, "", "  ")
	if err != nil {
		return err
	}
	return durable.Write(d.path(stateName), append(text, '\n'))
}

func (d Dir) create() error {
	if err := os.Mkdir(string(d), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return errors.Join(d.checkOwner(), durable.SyncDir(filepath.Dir(string(d))))
}

// save replaces the state, except for what the guard has noted about a trial that goes on.
func (d Dir) save(next upgrade.State) error {
	if err := d.create(); err != nil {
		return err
	}
	return d.update(func(s *upgrade.State) bool {
		if s.Trial.Dir == next.Trial.Dir {
			next.Trial.Boot, next.Trial.Resets = s.Trial.Boot, s.Trial.Resets
		}
		*s = next
		return true
	})
}

// sweep removes the programs that a state does not name. Plain files stay: they may belong to a later release.
func (d Dir) sweep(s upgrade.State) error {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if e.IsDir() && !slices.Contains([]string{s.Confirmed.Dir, s.Staged.Dir, s.Trial.Dir}, e.Name()) {
			err = errors.Join(err, os.RemoveAll(d.path(e.Name())))
		}
	}
	return err
}

// openSigned checks an unconfirmed program against the keys that the machine has now.
func (d Dir) openSigned(p upgrade.Program, keysFile string) (*release.Program, error) {
	keys, err := release.ReadKeys(keysFile)
	if err != nil {
		return nil, err
	}
	return d.open(p, func(dir string) (*release.Program, error) { return release.Open(dir, keys) })
}

func (d Dir) open(p upgrade.Program, check func(dir string) (*release.Program, error)) (*release.Program, error) {
	if p.Dir == "" { // a guess
		_, err := d.load()
		return nil, cmp.Or(err, os.ErrNotExist)
	}
	program, err := check(d.path(p.Dir))
	if err != nil {
		return nil, err
	}
	if program.SHA256 != p.SHA256 {
		return nil, errors.Join(fmt.Errorf("%s has another program than was fetched", d.path(p.Dir)), program.Close())
	}
	const executable = 1 // X_OK
	if err := syscall.Access(program.Path(), executable); err != nil {
		err = fmt.Errorf("the program in %s cannot be run: %w; is its disk mounted with noexec?", d.path(p.Dir), err)
		return nil, errors.Join(err, program.Close())
	}
	return program, nil
}
