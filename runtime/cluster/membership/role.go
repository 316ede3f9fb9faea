package membership

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/delay"
	"warren.io/warren/runtime/pki"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/etcd"
)

// Promote makes a worker a manager, with the authority that a manager has sent. It counts from the next start.
func (s *Self) Promote(authority []byte) error {
	if err := pki.ImportAuthority(s.KeysDir(), authority); err != nil {
		return err
	}
	return s.Update(func(id *Identity) {
		id.Role = v1.RoleManager
		s.Locate(id)
	})
}

// Demote removes from a worker what it has as a former manager.
func (s *Self) Demote() error {
	if err := os.RemoveAll(s.etcdDir()); err != nil {
		return err
	}
	return pki.RemoveAuthority(s.KeysDir())
}

// becomeWorker makes this node a worker of the managers that it knows, from the next start on.
func (m *Member) becomeWorker() error {
	err := m.Update(func(id *Identity) {
		id.Role = v1.RoleWorker
		id.Managers, id.Standbys = slices.Concat(id.Managers, id.Standbys), nil
		m.Locate(id)
	})
	if err != nil {
		return err
	}
	return ErrRestart
}

// Ended decides what to do when etcd has ended with an error.
func (m *Member) Ended(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, etcd.ErrRecovered):
		if !errors.Is(err, etcd.ErrDiverged) {
			if err := m.Update(func(id *Identity) { id.Superseded = id.Primary }); err != nil {
				m.Log.Error(err, "cannot record that the tasks here have to stop; they run until the new store arrives")
			}
		}
		return m.joinRecovered()
	case errors.Is(err, etcd.ErrRemoved):
		return m.removed(ctx, err)
	case errors.Is(err, etcd.ErrCorrupt):
		m.Log.Error(err, "the store of this manager is damaged; restarting")
		return ErrRestart
	}
	return err
}

// joinRecovered lets a manager whose cluster was recovered elsewhere join that: without a store it asks the managers that it knows to add it. Its
// own store may have what somebody misses now, so it is kept.
func (m *Member) joinRecovered() error {
	kept, err := m.setStoreAside()
	if err != nil {
		return err
	}
	m.Log.Info("the cluster was recovered without this manager, which joins it again; its own store is kept, remove it when all is well", "kept", kept)
	return ErrRestart
}

func (m *Member) setStoreAside() (kept string, err error) {
	epoch := NewEpoch(m.Identity().Epoch, time.Time{}, time.Now())
	for ; ; epoch++ { // a slow clock gives the same epoch each time
		kept = fmt.Sprintf("%s.before-%d", m.etcdDir(), epoch)
		if _, err := os.Lstat(kept); err != nil {
			return kept, os.Rename(m.etcdDir(), kept)
		}
	}
}

// removed makes a manager that the others have removed a worker of theirs. If they have removed its node, too, they refuse it, and it stops its
// tasks.
func (m *Member) removed(ctx context.Context, err error) error {
	m.saveNewMembers()
	id := m.Identity()
	managers := slices.Concat(id.Managers, id.Standbys) // a standby may have got its vote a moment ago
	if len(managers) == 0 {
		return fmt.Errorf("%w, and it knows of no other manager; run warren reset", err)
	}
	successor, err := m.findSuccessor(ctx, managers)
	switch {
	case err != nil:
		return err
	case successor != nil && successor.Reachable:
		m.Log.Info("another machine claims to be this manager, perhaps with a clone of this disk; stopping the tasks here, and waiting until it is gone, or warren reset here", "address", successor.Address)
		m.StopTasks(ctx)
		delay.Sleep(ctx, callTimeout)
		return ErrRestart
	case successor != nil:
		m.Log.Info("the store of this manager is no longer valid; fetching it from the others")
		return errors.Join(ErrRestart, discard(m.etcdDir()))
	}
	m.Log.Info("this node is no longer a manager; continuing as a worker", "managers", managers)
	return m.becomeWorker()
}

// saveNewMembers adds the managers that have joined since the last heartbeat. A member that has ended may have missed
// that they got their votes.
func (m *Member) saveNewMembers() {
	s := m.Etcd.Load()
	if s == nil {
		return
	}
	for _, x := range s.Members.Last() {
		saved, address := m.Identity(), addressOf(x)
		isSaved := slices.Contains(saved.Managers, address) || slices.Contains(saved.Standbys, address)
		if x.Name == m.Name || isSaved {
			continue
		}
		err := m.Update(func(id *Identity) { id.Managers = slices.Concat(id.Managers, []string{address}) })
		if err != nil {
			m.Log.Error(err, "cannot save the address of another manager", "address", address)
		}
	}
}

// findSuccessor returns the manager that has the name of this one now, or nil. It asks until one of the others is certain, since the store here
// is deleted then, and a manager that was away itself may not know yet. It asks all at once: the tasks of this node soon count as lost.
func (m *Member) findSuccessor(ctx context.Context, managers []string) (*rpc.MemberStatus, error) {
	as, err := pki.OpenNode(m.KeysDir())
	for ; err == nil && ctx.Err() == nil; delay.Sleep(ctx, retryInterval) {
		asking, cancel := context.WithCancel(ctx)
		answers := askManagers(asking, managers, as, true)
		for range managers {
			a := <-answers
			if a.err == nil || errors.Is(a.err, store.ErrForbidden) {
				cancel()
				return m.findSelf(a.all), nil
			}
			m.Log.Info("this manager seems to have been removed; asking the others", "cause", a.err.Error())
		}
		cancel()
	}
	return nil, errors.Join(err, ctx.Err())
}

type answer struct {
	all []rpc.MemberStatus
	err error
}

// askManagers calls listManagers for all addresses at once.
func askManagers(ctx context.Context, addresses []string, as *pki.Node, certain bool) <-chan answer {
	answers := make(chan answer, len(addresses))
	for _, address := range addresses {
		go func() {
			all, err := listManagers(ctx, address, as, certain)
			answers <- answer{all, err}
		}()
	}
	return answers
}

func (m *Member) findSelf(all []rpc.MemberStatus) *rpc.MemberStatus {
	if i := slices.IndexFunc(all, func(x rpc.MemberStatus) bool { return x.Name == m.Name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// ErrDuplicate means that another machine is this manager already.
var ErrDuplicate = errors.New("another machine claims to be this manager, perhaps because a disk was cloned")

func duplicateAt(name, address string) error {
	return fmt.Errorf("%w: %s is at %s\ntry: warren reset on one of them, and join again", ErrDuplicate, name, address)
}

// duplicateTimeout is how long the other managers may take to say whether this one is elsewhere. While they are off, nobody can.
const duplicateTimeout = time.Second

// checkDuplicate asks the other managers whether another machine is this one: two members that vote as one could make two decisions.
func (m *Member) checkDuplicate(ctx context.Context, managers []string) error {
	as, err := pki.OpenNode(m.KeysDir())
	if err != nil {
		return nil // it has no key to ask with
	}
	ctx, cancel := context.WithTimeout(ctx, duplicateTimeout)
	defer cancel()
	answers := askManagers(ctx, managers, as, false)
	for range managers {
		if self := m.findSelf((<-answers).all); self != nil {
			if self.Reachable && self.Address != m.Advertise {
				return duplicateAt(self.Name, self.Address)
			}
			return nil
		}
	}
	return nil
}
