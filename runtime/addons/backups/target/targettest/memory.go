// Package targettest has a target in memory that fails on request, and the tests that every target has to pass.
package targettest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"warren.io/warren/runtime/addons/backups/target"
)

// Op is a method of a target.
type Op string

// The methods.
const (
	Put    Op = "put"
	Get    Op = "get"
	List   Op = "list"
	Delete Op = "delete"
)

// Memory is a target in memory. The zero value is an empty one. Set its fields only while no call is running.
type Memory struct {
	target.Counters
	// Before is called ahead of each call, which has no effect if it fails. It may block, or use the target.
	Before func(op Op, name string) error
	// After is called when a call has taken effect. An error is like an answer that was lost.
	After func(op Op, name string) error
	// Capacity is how many bytes fit, if it is not 0.
	Capacity int64
	// Now is the target's clock, if it is not nil.
	Now func() time.Time

	mu      sync.Mutex
	objects map[string]object
	size    int64
}

type object struct {
	data             []byte // never changed in place
	modified         time.Time
	cold, unreadable bool
}

func (m *Memory) call(ctx context.Context, op Op, name string, do func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	listsAll := op == List && name == ""
	if err := target.CheckName(name); err != nil && !listsAll {
		return err
	}
	m.Requests.Add(1)
	if m.Before != nil {
		if err := m.Before(op, name); err != nil {
			return err
		}
	}
	m.mu.Lock()
	err := do()
	m.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s %s: %w", op, name, err)
	}
	if m.After != nil {
		return m.After(op, name)
	}
	return nil
}

// Put implements target.Target.
func (m *Memory) Put(ctx context.Context, name string, data []byte) error {
	return m.call(ctx, Put, name, func() error {
		if m.Capacity > 0 && m.size+int64(len(data)) > m.Capacity {
			return target.ErrFull
		}
		if m.objects == nil {
			m.objects = map[string]object{}
		}
		now := time.Now
		if m.Now != nil {
			now = m.Now
		}
		m.size += int64(len(data) - len(m.objects[name].data))
		m.objects[name] = object{data: bytes.Clone(data), modified: now()}
		m.Sent.Add(int64(len(data)))
		return nil
	})
}

// Get implements target.Target.
func (m *Memory) Get(ctx context.Context, name string, offset, length int64) (data []byte, err error) {
	err = m.call(ctx, Get, name, func() error {
		o, ok := m.objects[name]
		if !ok {
			return target.ErrNotFound
		}
		if o.unreadable {
			return target.ErrArchived
		}
		data = o.data[min(offset, int64(len(o.data))):]
		if length != target.All {
			data = data[:min(length, int64(len(data)))]
		}
		m.Received.Add(int64(len(data)))
		return nil
	})
	return bytes.Clone(data), err
}

// List implements target.Target. The order is random.
func (m *Memory) List(ctx context.Context, folder string, each func(target.Object) error) error {
	folder = strings.TrimSuffix(folder, "/")
	var found []target.Object
	err := m.call(ctx, List, folder, func() error {
		for name, o := range m.objects {
			if folder == "" || strings.HasPrefix(name, folder+"/") {
				found = append(found, target.Object{Name: name, Size: int64(len(o.data)), Modified: o.modified, Cold: o.cold})
			}
		}
		return nil
	})
	for ; err == nil && len(found) > 0; found = found[1:] {
		err = each(found[0])
	}
	return err
}

// Delete implements target.Target.
func (m *Memory) Delete(ctx context.Context, name string) error {
	return m.call(ctx, Delete, name, func() error {
		m.size -= int64(len(m.objects[name].data))
		delete(m.objects, name)
		return nil
	})
}

// Close leaves the target usable.
func (m *Memory) Close() error { return nil }

// Names returns the names of all objects, sorted.
func (m *Memory) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

// Size returns the bytes of all objects.
func (m *Memory) Size() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.size
}

// Clone returns a target with the same objects and clock, and without faults.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Memory{Now: m.Now, objects: maps.Clone(m.objects), size: m.size}
}

// Damage flips a bit of an object.
func (m *Memory) Damage(name string, offset int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.objects[name]
	o.data = bytes.Clone(o.data)
	o.data[offset] ^= 1
	m.objects[name] = o
}

// Archive moves objects to an archive storage class.
func (m *Memory) Archive(names ...string) { m.setCold(names, true) }

// Thaw makes archived objects readable. They keep their class.
func (m *Memory) Thaw(names ...string) { m.setCold(names, false) }

func (m *Memory) setCold(names []string, unreadable bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		o := m.objects[name]
		o.cold, o.unreadable = true, unreadable
		m.objects[name] = o
	}
}
