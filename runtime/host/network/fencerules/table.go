// Package fencerules enforces egress and closed ranges with the packet rules of a node.
//
// The rules know a task by its source address, and the bridge lets a fenced task use no other. Each fenced task has a
// chain that sees every packet of the connections that it has opened, so a change also binds those that are open. The
// tables exist only while a task of the node has rules.
package fencerules

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"warren.io/warren/apis/meta"
	"warren.io/warren/runtime/host/network/nftables/nft"
	"warren.io/warren/runtime/policy/fence"
)

// TableName is the name of two tables, of the families inet and bridge.
const TableName = "warren-fences"

var (
	ipTable     = &nftables.Table{Family: nftables.TableFamilyINet, Name: TableName}
	bridgeTable = &nftables.Table{Family: nftables.TableFamilyBridge, Name: TableName}
)

// Network is what the rules know of their node.
type Network struct {
	Bridge                  string
	Subnet, Tasks, Services netip.Prefix
	// IPv6 is followed by the IPv4 address of a task. If it is not valid, fenced tasks can send no IPv6.
	IPv6 netip.Prefix
}

// Task is a network namespace with a fence.
type Task struct {
	ID    string      `json:"id"`
	Link  string      `json:"link"` // its port of the bridge
	Fence fence.Fence `json:"fence"`
}

// Table keeps the rules of a node. It is safe for concurrent use.
type Table struct {
	RunDir string

	mu       sync.Mutex
	network  Network
	tasks    map[netip.Addr]Task // nil before the first Sync
	prepared map[netip.Addr]Task // see Prepare
	isSynced bool
}

// Invalidate makes the next Sync write all rules again.
func (t *Table) Invalidate() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isSynced = false
}

// Sync writes all rules, unless they are known to be there. The first call takes over the fences of an earlier process.
// It forgets the tasks whose link is gone.
func (t *Table) Sync(n Network, hasLink func(name string) bool) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isSynced && t.network == n {
		return nil
	}
	if t.tasks == nil {
		if t.tasks, err = readTasks(t.RunDir); err != nil {
			return err
		}
	}
	for at, task := range t.tasks {
		if !hasLink(task.Link) {
			delete(t.tasks, at)
			err = errors.Join(err, writeTask(t.RunDir, at, Task{}))
		}
	}
	t.network = n
	return errors.Join(err, t.rewrite())
}

// Prepare has the DNS server record the addresses of the names that a task is about to be allowed, while its present
// rules still apply. It returns the names that are new. Set has to follow.
func (t *Table) Prepare(at netip.Addr, task Task) (names []string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	had := t.tasks[at].Fence.Names()
	names = slices.DeleteFunc(task.Fence.Names(), func(name string) bool { return slices.Contains(had, name) })
	if len(names) == 0 {
		return nil, nil
	}
	meta.SetEntry(&t.prepared, at, task)
	err = commit(func(c *nftables.Conn) error {
		c.AddTable(ipTable)
		return addSets(c, t.network.setsOf(at, task))
	})
	if err != nil {
		return nil, fmt.Errorf("prepare the rules for the names of %s: %w", task.ID, err)
	}
	return names, writeTask(t.RunDir, at, task)
}

// Set replaces the rules for an address in one transaction. If it fails, the earlier ones stay.
func (t *Table) Set(at netip.Addr, task Task) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.set(at, task); err != nil {
		return err
	}
	// A task may have changed its address. The next one at the former address would take its link out of the rules.
	for former, other := range t.tasks {
		if other.ID == task.ID && former != at {
			if err := errors.Join(t.record(former, Task{}), t.rewrite()); err != nil {
				return err
			}
		}
	}
	return nil
}

// Clear removes the rules of a task whose link is gone.
func (t *Table) Clear(id string) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for at, task := range t.tasks {
		if task.ID == id {
			err = errors.Join(err, t.set(at, Task{}))
		}
	}
	for at, task := range t.prepared {
		if task.ID == id {
			delete(t.prepared, at)
			err = errors.Join(err, writeTask(t.RunDir, at, Task{}), t.rewrite())
		}
	}
	return err
}

func (t *Table) set(at netip.Addr, task Task) error {
	if t.tasks == nil {
		return errors.New("the rules of fences are not set up")
	}
	if !task.Fence.HasRules() {
		task = Task{}
	}
	old := t.tasks[at]
	delete(t.prepared, at)
	if old.ID == task.ID && old.Fence.Equal(task.Fence) {
		return nil
	}
	// The file goes first, so that after kill -9 the next process finds no rules that it does not know.
	err := t.record(at, task)
	if err == nil {
		err = t.change(at, old, task)
	}
	if err != nil {
		return fmt.Errorf("set the packet rules for %s: %w", at, errors.Join(err, t.record(at, old)))
	}
	return nil
}

func (t *Table) record(at netip.Addr, task Task) error {
	if delete(t.tasks, at); task.ID != "" {
		t.tasks[at] = task
	}
	return writeTask(t.RunDir, at, task)
}

// change costs the same however many other tasks have rules.
func (t *Table) change(at netip.Addr, old, task Task) error {
	isFirst := old.ID == "" && len(t.tasks) == 1
	needsAll := !t.isSynced || isFirst || len(t.tasks) == 0
	if needsAll {
		return t.rewrite()
	}
	if commit(func(c *nftables.Conn) error { return t.network.replaceTask(c, at, old, task) }) != nil {
		return t.rewrite() // another program has changed the tables
	}
	return nil
}

// rewrite replaces all rules in one transaction. The addresses of names and the refusals are kept.
func (t *Table) rewrite() error {
	t.isSynced = false
	if len(t.tasks)+len(t.prepared) == 0 {
		err := removeTables()
		t.isSynced = err == nil
		return err
	}
	err := commit(func(c *nftables.Conn) error { return errors.Join(t.queueCleaning(c), t.queueAll(c)) })
	if err != nil { // sets that nft has loaded from a saved listing may have other flags
		err = commit(func(c *nftables.Conn) error {
			c.DelTable(c.AddTable(ipTable))
			c.DelTable(c.AddTable(bridgeTable))
			return t.queueAll(c)
		})
	}
	if err != nil {
		return fmt.Errorf("write table %s: %w", TableName, err)
	}
	t.isSynced = true
	for at, task := range t.tasks { // the DNS server must not rely on what it has recorded so far
		if _, isPrepared := t.prepared[at]; !isPrepared {
			err = errors.Join(err, writeTask(t.RunDir, at, task))
		}
	}
	return err
}

// queueCleaning removes all rules and chains, and the sets that no task needs.
func (t *Table) queueCleaning(c *nftables.Conn) error {
	keep := map[string]bool{}
	for _, tasks := range []map[netip.Addr]Task{t.tasks, t.prepared} {
		for at, task := range tasks {
			for _, s := range t.network.setsOf(at, task) {
				keep[s.Name] = true
			}
		}
	}
	for _, table := range []*nftables.Table{ipTable, bridgeTable} {
		if _, err := c.ListTableOfFamily(TableName, table.Family); err != nil {
			continue
		}
		sets, setsErr := c.GetSets(table)
		chains, chainsErr := c.ListChainsOfTableFamily(table.Family)
		if err := errors.Join(setsErr, chainsErr); err != nil {
			return err
		}
		c.FlushTable(table)
		for _, s := range sets {
			if s.Table = table; !keep[s.Name] && !s.Anonymous {
				c.DelSet(s)
			}
		}
		for _, chain := range chains {
			// A chain with a hook stays, since packets could slip between it and its successor.
			if chain.Table.Name == TableName && chain.Hooknum == nil {
				c.DelChain(chain)
			}
		}
	}
	return nil
}

func (t *Table) queueAll(c *nftables.Conn) error {
	err := t.network.addShared(c)
	for at, task := range t.tasks {
		err = errors.Join(err, t.network.replaceTask(c, at, Task{}, task))
	}
	return err
}

// Tasks returns the tasks that have rules, by address.
func (t *Table) Tasks() map[netip.Addr]Task {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.tasks)
}

// Remove deletes the tables and files. It is no error if there are none.
func (t *Table) Remove() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tasks, t.prepared, t.isSynced = nil, nil, false
	return errors.Join(removeTables(), removeFiles(t.RunDir))
}

func removeTables() error {
	for _, table := range []*nftables.Table{ipTable, bridgeTable} {
		err := commit(func(c *nftables.Conn) error {
			if _, err := c.ListTableOfFamily(TableName, table.Family); err == nil {
				c.DelTable(table)
			}
			return nil
		})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete table %s: %w", TableName, err)
		}
	}
	return nil
}

func commit(queue func(*nftables.Conn) error) error {
	c, err := nftables.New(nft.LargeBuffers)
	if err != nil {
		return fmt.Errorf("open nftables: %w", err)
	}
	if err := queue(c); err != nil {
		return err
	}
	return c.Flush()
}
