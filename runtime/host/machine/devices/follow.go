package devices

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/pkg/cdi"

	v1 "warren.io/warren/apis/v1"
)

// Container is a running container that has devices of a pool.
type Container struct {
	Name     string
	Requests []v1.DeviceRequest
	Spec     *specs.Spec // that it was started with
	Started  time.Time
	Sources  []string            // of the last Follow, or nil
	Seen     map[string]Sighting // the same
}

// Sighting is what was known when a device was last seen. It changes only when devices come or go.
type Sighting struct {
	// NewestOther is when the newest other device of its class had been plugged in, in Unix nanoseconds.
	NewestOther int64 `json:"newestOther,omitempty"`
	// USB is the vendor, product and serial number of the device that the container had first.
	USB string `json:"usb,omitempty"`
}

// Plugged is what a container should have now.
type Plugged struct {
	// Sources has for each device the declared path at which it was last seen, or its CDI name.
	Sources []string
	// Seen tells declared devices from others of their class. The key is the declared path at the start.
	Seen map[string]Sighting
	// IDs are those of the devices. One that is missing is listed by its source.
	IDs []string
	// Nodes and Rules replace the device nodes and the rules for access in the specification.
	Nodes []specs.LinuxDevice
	Rules []specs.LinuxDeviceCgroup
	// Problems says which devices are missing.
	Problems []string
	// Contested is set if a device is back, but another task has it.
	Contested bool
}

// binding is a device of a container.
type binding struct {
	v1.DeviceRequest
	name   string // the declared path at the start, or the CDI name
	target string // see targetOf
	source string // see Plugged.Sources
}

// bindings reads from the variables of Inject what a container was given. They are the last of its environment.
func (c Container) bindings() (all []binding) {
	requests := specificFirst(c.Requests)
	var kinds []string
	for _, r := range requests {
		if kind, _, _ := strings.Cut(r.Class, "="); !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	env := c.Spec.Process.Env
	given := map[string][]string{}
	for i, line := range env[max(len(env)-len(kinds), 0):] {
		if list, ok := strings.CutPrefix(line, variable(kinds[i])+"="); ok {
			given[kinds[i]] = strings.Split(list, ",")
		}
	}
	for _, r := range requests {
		kind, _, _ := strings.Cut(r.Class, "=")
		if len(given[kind]) < r.Number() {
			return nil
		}
		for _, name := range given[kind][:r.Number()] {
			target := targetOf(c.Spec, r.Path)
			if target != "" {
				name = cmp.Or(c.Spec.Annotations[declaredPathAnnotation+r.Class], name)
			}
			all = append(all, binding{DeviceRequest: r, name: name, target: target, source: name})
		}
		given[kind] = given[kind][r.Number():]
	}
	if len(c.Sources) == len(all) {
		for i := range all {
			all[i].source = c.Sources[i]
		}
	}
	return all
}

// follower is one look at the devices of a container, with the lock of the pool.
type follower struct {
	pool      *Pool
	container Container
	specs     *cdi.Cache
	offered   []Device
	bindings  []binding
	claims    claims
	out       Plugged

	undescribed bool // the specification of a CDI device is missing, so no claim can be given up
}

// Follow finds the devices of a container again after some were unplugged or plugged in, and holds them for it. The
// number of a device that is gone is released, since the kernel gives it to the next device.
func (p *Pool) Follow(ctx context.Context, c Container) Plugged {
	f := follower{pool: p, container: c, specs: p.specs(), bindings: c.bindings(), claims: claims{}}
	f.offered = p.list(f.specs)
	f.out.Seen = map[string]Sighting{}
	maps.Copy(f.out.Seen, c.Seen)
	f.out.Nodes = slices.Clone(c.Spec.Linux.Devices)
	f.out.Rules = slices.Clone(c.Spec.Linux.Resources.Devices)
	if len(f.bindings) == 0 {
		return f.out
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range f.bindings {
		if filepath.IsAbs(b.name) {
			f.followDeclared(ctx, b)
		} else {
			f.followCDI(b)
		}
	}
	if f.undescribed && p.held[c.Name] != nil {
		maps.Copy(p.held[c.Name], f.claims)
	} else {
		p.hold(c.Name, f.claims)
	}
	return f.out
}

func (f *follower) followDeclared(ctx context.Context, b binding) {
	var targets []string
	for _, other := range f.bindings {
		targets = append(targets, other.target)
	}
	inside := pathsOf(b.name, b.target, targets)
	for _, path := range inside {
		f.drop(path)
	}
	problem := fmt.Sprintf("device %s (%s) is unplugged", b.name, b.Class)
	for _, path := range f.candidates(b) {
		id, err := filepath.EvalSymlinks(path)
		if err != nil {
			continue
		}
		nodes, err := nodesAt(ctx, id, inside, f.container.Spec.Process.User)
		keys := append(numbersOf(nil, id), id, path)
		if err != nil || f.claims.hasAny(keys) {
			continue
		}
		if holder := f.pool.holder(f.container.Name, keys, b.Shared); holder != "" {
			if path != b.source {
				continue
			}
			problem = fmt.Sprintf("device %s (%s) is back, but task %s has it", b.name, b.Class, v1.TaskOf(holder))
			f.out.Contested = true
			break
		}
		for _, node := range nodes {
			f.add(node, "rwm")
		}
		if isHidden(f.container.Spec, b.Path, id) {
			const hidden = "device %s (%s) is not at %s, because the task mounts /dev or a directory above that path"
			f.out.Problems = append(f.out.Problems, fmt.Sprintf(hidden, b.name, b.Class, b.Path))
		}
		f.keep(b, path, id, keys)
		f.recordSighting(b, path, id)
		return
	}
	f.out.Problems = append(f.out.Problems, problem)
	var reserved []string
	if keys := []string{b.source}; f.pool.holder(f.container.Name, keys, b.Shared) == "" {
		reserved = keys
	}
	f.keep(b, b.source, b.source, reserved)
}

// candidates returns the paths at which a device may be, the likeliest first. A device that is still open returns under
// another name, such as ttyUSB1. One that was there at the same time as the device is not it.
func (f *follower) candidates(b binding) []string {
	seen := f.container.Seen[b.name]
	var fresh []string
	for _, d := range f.offered {
		bound := slices.ContainsFunc(f.bindings, func(other binding) bool { return other.source == d.Path })
		if d.Class != b.Class || bound {
			continue
		}
		if at := pluggedAt(d.ID); at.After(f.container.Started) && at.After(time.Unix(0, seen.NewestOther)) {
			fresh = append(fresh, d.Path)
		}
	}
	slices.SortStableFunc(fresh, func(a, b string) int { return pluggedAt(b).Compare(pluggedAt(a)) })
	// The kernel gives the original name to any new device, which must not displace the right one.
	confirmed := seen.USB != "" && seen.USB == f.pool.usbID(b.source)
	if i := slices.Index(fresh, b.name); i >= 0 && !confirmed {
		return append([]string{b.name, b.source}, slices.Delete(fresh, i, i+1)...)
	}
	return append([]string{b.source}, fresh...)
}

func (f *follower) recordSighting(b binding, path, id string) {
	seen := Sighting{USB: f.container.Seen[b.name].USB}
	if seen.USB == "" && path == b.name {
		seen.USB = f.pool.usbID(id)
	}
	for _, d := range f.offered {
		if d.Class == b.Class && d.ID != id {
			seen.NewestOther = max(seen.NewestOther, pluggedAt(d.ID).UnixNano())
		}
	}
	if seen != f.out.Seen[b.name] { // an empty one is not worth a write
		f.out.Seen[b.name] = seen
	}
}

// usbID returns the vendor, product and serial number of a character device, or "" if it is not on USB.
func (p *Pool) usbID(path string) string {
	var s unix.Stat_t
	if unix.Stat(path, &s) != nil || s.Mode&unix.S_IFMT != unix.S_IFCHR {
		return ""
	}
	link := fmt.Sprintf("%s/dev/char/%d:%d", cmp.Or(p.sysfs, "/sys"), unix.Major(s.Rdev), unix.Minor(s.Rdev))
	dir, err := filepath.EvalSymlinks(link)
	if err != nil {
		return ""
	}
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // cheap devices have no serial number
		return strings.TrimSpace(string(text))
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if vendor := read("idVendor"); vendor != "" {
			return vendor + ":" + read("idProduct") + ":" + read("serial")
		}
	}
	return ""
}

// pluggedAt returns when a device node was made or, if the kernel does not say, last changed.
func pluggedAt(path string) time.Time {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME|unix.STATX_CTIME, &s) != nil {
		return time.Time{}
	}
	if s.Mask&unix.STATX_BTIME != 0 {
		return time.Unix(s.Btime.Sec, int64(s.Btime.Nsec))
	}
	return time.Unix(s.Ctime.Sec, int64(s.Ctime.Nsec))
}

func (f *follower) followCDI(b binding) {
	if f.specs == nil || f.specs.GetDevice(b.name) == nil { // a driver may be rewriting its file
		f.undescribed = true
		f.keep(b, b.name, b.name, []string{b.name})
		return
	}
	f.keep(b, b.name, b.name, ownOf(f.specs, f.offered, aliases(f.specs, f.offered), b.name))
	for _, n := range f.specs.GetDevice(b.name).ContainerEdits.DeviceNodes {
		at := slices.IndexFunc(f.out.Nodes, func(d specs.LinuxDevice) bool { return d.Path == n.Path })
		if at < 0 || n.Major != 0 { // with a fixed number, the machine needs no such file
			continue
		}
		node := f.out.Nodes[at]
		f.drop(n.Path)
		var s unix.Stat_t
		if unix.Stat(cmp.Or(n.HostPath, n.Path), &s) != nil {
			f.out.Problems = append(f.out.Problems, fmt.Sprintf("device %s (%s) is unplugged", n.Path, b.name))
			continue
		}
		node.Major, node.Minor = int64(unix.Major(s.Rdev)), int64(unix.Minor(s.Rdev))
		f.add(node, cmp.Or(n.Permissions, "rwm"))
	}
}

func (f *follower) keep(b binding, source, id string, keys []string) {
	f.claims.add(keys, b.Shared)
	f.out.Sources = append(f.out.Sources, source)
	f.out.IDs = append(f.out.IDs, id)
}

func (f *follower) add(node specs.LinuxDevice, access string) {
	f.out.Nodes = append(f.out.Nodes, node)
	f.out.Rules = append(f.out.Rules, ruleFor(node, access))
}

// drop removes the nodes at or below a path, each with one rule: another device may have got its number.
func (f *follower) drop(path string) {
	var kept []specs.LinuxDevice
	for _, node := range f.out.Nodes {
		if !isWithin(node.Path, path) {
			kept = append(kept, node)
			continue
		}
		for i, rule := range slices.Backward(f.out.Rules) { // the task's deviceCgroupRules come first, and stay
			if isRuleFor(rule, node) {
				f.out.Rules = slices.Delete(f.out.Rules, i, i+1)
				break
			}
		}
	}
	f.out.Nodes = kept
}

func isRuleFor(r specs.LinuxDeviceCgroup, node specs.LinuxDevice) bool {
	if r.Major == nil || r.Minor == nil {
		return false
	}
	return r.Type == node.Type && *r.Major == node.Major && *r.Minor == node.Minor
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", filepath.Clean(dir)+"/") }
