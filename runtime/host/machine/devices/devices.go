// Package devices gives the devices of this machine to tasks. A class of devices is declared by name, or is a kind of the
// Container Device Interface, CDI, whose specifications drivers install on the machine.
package devices

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/chans"
)

// Pool has the devices that tasks may have. It is safe for concurrent use.
type Pool struct {
	// Declared has the paths of devices, or of directories that count as one device, by class. They may be patterns as in a shell.
	Declared map[string][]string
	// SpecDirs have CDI specifications, the least important directory first. The default is /etc/cdi and /var/run/cdi.
	SpecDirs []string

	sysfs string // replaces /sys in tests

	mu   sync.Mutex
	held map[string]claims // by task

	replaced   atomic.Pointer[map[string][]string] // takes the place of Declared
	redeclared chans.Signal
}

// Declare takes the place of Declared. Tasks keep the devices that they have.
func (p *Pool) Declare(paths map[string][]string) {
	p.replaced.Store(&paths)
	p.redeclared.Broadcast()
}

func (p *Pool) declared() map[string][]string {
	if paths := p.replaced.Load(); paths != nil {
		return *paths
	}
	return p.Declared
}

// Device is a device that a task may have.
type Device struct {
	Class string
	Path  string // as declared; "" for a CDI device
	ID    string // the file behind all its names, or its full CDI name

	requestedPath string // in the task; see v1.DeviceRequest
}

// Count returns how many devices there are by class, and for CDI devices also by full name. names has the further names of some, each with the full
// names of the devices that it stands for.
func (p *Pool) Count() (counts map[string]int, names map[string][]string) {
	specs := p.specs()
	all := p.list(specs)
	counts = map[string]int{}
	for _, d := range all {
		counts[d.Class]++
		if d.Path == "" {
			counts[d.ID]++
		}
	}
	return counts, aliases(specs, all)
}

// specs reads the current CDI specifications. An invalid one has no devices.
func (p *Pool) specs() *cdi.Cache {
	options := []cdi.Option{cdi.WithAutoRefresh(false)}
	if p.SpecDirs != nil {
		options = append(options, cdi.WithSpecDirs(p.SpecDirs...))
	}
	cache, err := cdi.NewCache(options...)
	if err != nil {
		return nil
	}
	return cache
}

// list returns all devices in a stable order.
func (p *Pool) list(specs *cdi.Cache) (all []Device) {
	for class, patterns := range p.declared() {
		seen := map[string]bool{}
		for _, pattern := range patterns {
			paths, _ := filepath.Glob(pattern)
			for _, path := range paths {
				if id, err := filepath.EvalSymlinks(path); err == nil && !seen[id] && isDevice(id) {
					seen[id] = true
					all = append(all, Device{Class: class, Path: path, ID: id})
				}
			}
		}
	}
	if specs != nil {
		all = append(all, distinct(specs)...)
	}
	slices.SortStableFunc(all, func(a, b Device) int { return strings.Compare(a.Class, b.Class) })
	return all
}

func isDevice(path string) bool {
	info, err := os.Stat(path)
	return err == nil && (info.IsDir() || info.Mode()&fs.ModeDevice != 0)
}

// distinct returns the CDI devices. Drivers also name a device by index and by serial number, and all of them together "all": a name whose files
// belong to earlier names is not another device.
func distinct(specs *cdi.Cache) (all []Device) {
	known := map[string]bool{}
	names := specs.ListDevices()
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(together(a), together(b)) })
	for _, name := range names {
		class, _, _ := strings.Cut(name, "=")
		fresh := false
		nodes := specs.GetDevice(name).ContainerEdits.DeviceNodes
		for _, n := range nodes {
			key := class + " " + n.Path
			fresh = fresh || !known[key]
			known[key] = true
		}
		if fresh || len(nodes) == 0 {
			all = append(all, Device{Class: class, ID: name})
		}
	}
	return all
}

// together returns 1 for the name of all devices of a kind, to sort it last.
func together(name string) int {
	if strings.HasSuffix(name, "=all") {
		return 1
	}
	return 0
}

// aliases returns the CDI names that stand for other devices, each with the full names of those whose files it all has.
func aliases(specs *cdi.Cache, all []Device) map[string][]string {
	if specs == nil {
		return nil
	}
	out := map[string][]string{}
	for _, name := range specs.ListDevices() {
		if slices.ContainsFunc(all, func(d Device) bool { return d.ID == name }) {
			continue
		}
		class, _, _ := strings.Cut(name, "=")
		has := files(specs, name)
		for _, d := range all {
			own := files(specs, d.ID)
			if d.Class == class && len(own) > 0 && !slices.ContainsFunc(own, func(f string) bool { return !slices.Contains(has, f) }) {
				out[name] = append(out[name], d.ID)
			}
		}
	}
	return out
}

// files returns the paths that a CDI device has in a container.
func files(specs *cdi.Cache, name string) (all []string) {
	if d := specs.GetDevice(name); d != nil {
		for _, n := range d.ContainerEdits.DeviceNodes {
			all = append(all, n.Path)
		}
	}
	return all
}

// Allocate gives a task all devices that it asks for, or none and the reason. Devices that others will ask for by these names go last.
func (p *Pool) Allocate(task string, wants []v1.DeviceRequest, named ...string) ([]Device, error) {
	specs := p.specs()
	all := p.list(specs)
	names := aliases(specs, all)
	p.mu.Lock()
	defer p.mu.Unlock()
	var given []Device
	taken := claims{}
	for _, want := range specificFirst(wants) {
		var others []string
		left := want.Number()
		candidates := spared(specs, all, names, called(want.Class, all, names), named)
		if want.Shared {
			candidates = p.usedFirst(candidates)
		}
		for _, d := range candidates {
			if left == 0 {
				break
			}
			numbers := ownOf(specs, all, names, d.ID)
			if d.Path != "" {
				numbers = append(numbers, d.Path) // a task keeps the path of a device that is unplugged
			}
			if taken.hasAny(numbers) {
				continue
			}
			if holder := p.holder(task, numbers, want.Shared); holder != "" {
				others = append(others, v1.TaskOf(holder))
				continue
			}
			d.requestedPath = want.Path
			given = append(given, d)
			taken.add(numbers, want.Shared)
			left--
		}
		if left > 0 && left <= len(others) {
			return nil, fmt.Errorf("no device %s is free: taken by task %s", want.Class, strings.Join(others, ", "))
		} else if left > 0 {
			return nil, fmt.Errorf("this machine has %d devices %s, and %d are requested", want.Number()-left+len(others), want.Class, want.Number())
		}
	}
	p.hold(task, taken)
	return given, nil
}

// specificFirst sorts a request for a specific device before those for any of its kind.
func specificFirst(wants []v1.DeviceRequest) []v1.DeviceRequest {
	return slices.SortedStableFunc(slices.Values(wants), func(a, b v1.DeviceRequest) int {
		return cmp.Compare(strings.Count(b.Class, "="), strings.Count(a.Class, "="))
	})
}

// spared returns these devices, with those last that have one of the names.
func spared(specs *cdi.Cache, all []Device, names map[string][]string, these []Device, named []string) []Device {
	var numbers []string
	for _, name := range named {
		numbers = append(numbers, ownOf(specs, all, names, name)...)
	}
	if len(numbers) == 0 || len(these) < 2 {
		return these
	}
	var first, last []Device
	for _, d := range these {
		if slices.ContainsFunc(ownOf(specs, all, names, d.ID), func(n string) bool { return slices.Contains(numbers, n) }) {
			last = append(last, d)
		} else {
			first = append(first, d)
		}
	}
	return append(first, last...)
}

// called returns the devices of a class, or the one with a name.
func called(class string, all []Device, names map[string][]string) (out []Device) {
	if len(names[class]) > 0 {
		kind, _, _ := strings.Cut(class, "=")
		return []Device{{Class: kind, ID: class}}
	}
	for _, d := range all {
		if d.Class == class || d.Path == "" && d.ID == class {
			out = append(out, d)
		}
	}
	return out
}

// ownOf returns the numbers of a device, or of all that a name stands for.
func ownOf(specs *cdi.Cache, all []Device, names map[string][]string, id string) (numbers []string) {
	for _, name := range names[id] {
		numbers = append(numbers, own(specs, all, name)...)
	}
	if len(numbers) == 0 {
		return own(specs, all, id)
	}
	return numbers
}

// own returns the numbers of a device and its ID, without numbers that others of its class share, like /dev/kfd of all GPUs of a kind.
func own(specs *cdi.Cache, all []Device, id string) []string {
	mine := numbersOf(specs, id)
	class, _, _ := strings.Cut(id, "=")
	for _, d := range all {
		if d.Class != class || d.ID == id {
			continue
		}
		theirs := numbersOf(specs, d.ID)
		if slices.Equal(theirs, mine) { // another name of the same device
			continue
		}
		mine = slices.DeleteFunc(mine, func(n string) bool { return slices.Contains(theirs, n) })
	}
	return append(mine, id)
}

// numbersOf returns the device numbers of everything that a device consists of: it may have several names, and be declared as well as specified by
// its driver.
func numbersOf(specs *cdi.Cache, id string) (all []string) {
	paths := []string{id}
	if strings.Contains(id, "=") && specs != nil {
		paths = nil
		if d := specs.GetDevice(id); d != nil {
			for _, n := range d.ContainerEdits.DeviceNodes {
				paths = append(paths, cmp.Or(n.HostPath, n.Path))
			}
		}
	}
	for _, path := range paths {
		_ = filepath.WalkDir(path, func(at string, _ fs.DirEntry, _ error) error {
			var s unix.Stat_t
			if unix.Stat(at, &s) == nil && (s.Mode&unix.S_IFMT == unix.S_IFCHR || s.Mode&unix.S_IFMT == unix.S_IFBLK) {
				all = append(all, fmt.Sprintf("%o %d", s.Mode&unix.S_IFMT, s.Rdev))
			}
			return nil
		})
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Held returns what identifies the devices of a task: device numbers and names, but no names that only stand for others.
func (p *Pool) Held(task string) (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key, shared := range p.held[task] {
		if shared {
			key = sharedPrefix + key
		}
		all = append(all, key)
	}
	slices.Sort(all)
	return all
}

// Hold notes the devices of a task that an earlier run has started. It also takes what Held returned then: the specification of a driver may be
// missing now, and come back.
func (p *Pool) Hold(task string, ids []string, held ...string) {
	if len(ids) == 0 {
		return
	}
	specs := p.specs()
	all := p.list(specs)
	names := aliases(specs, all)
	p.mu.Lock()
	defer p.mu.Unlock()
	mine := claims{}
	for _, text := range held {
		key, shared := strings.CutPrefix(text, sharedPrefix)
		mine[key] = shared
	}
	if len(held) == 0 {
		for _, id := range ids {
			mine.add(ownOf(specs, all, names, id), false)
		}
	}
	p.hold(task, mine)
}

// Release takes back all devices of a task that has ended.
func (p *Pool) Release(task string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, task)
}
