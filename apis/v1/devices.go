package v1

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// DeviceRequest requests devices of the node for a task.
type DeviceRequest struct {
	// Class is a device class that nodes declare with warren run --device, or a CDI kind such as nvidia.com/gpu. Append =NAME to a CDI kind to
	// request one specific device.
	Class string `json:"class"`
	// Count is the number of devices. Default 1.
	Count int `json:"count,omitempty" project:"confined"`
	// Shared lets other tasks that also set it use the same devices. By default, a task has exclusive use.
	Shared bool `json:"shared,omitempty" project:"confined"`
	// Path is where the task finds the device, such as /dev/ttyACM0. Default: where the node has it.
	Path string `json:"path,omitempty" project:"confined"`
}

// MaxDevices limits the devices of a task.
const MaxDevices = 100

var (
	deviceClass = meta.Pattern(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
	deviceRule  = meta.Pattern(`^[abc] ([0-9]{1,7}|\*):([0-9]{1,7}|\*) [rwm]{1,3}$`)
	cdiKind     = meta.Pattern(`^[A-Za-z0-9]([A-Za-z0-9_.-]*[A-Za-z0-9])?/[A-Za-z0-9]([A-Za-z0-9_-]*[A-Za-z0-9])?(=[A-Za-z0-9]([A-Za-z0-9_.:-]*[A-Za-z0-9])?)?$`)
)

// IsDeviceClass reports whether a node may declare devices under a name.
func IsDeviceClass(name string) bool { return deviceClass().MatchString(name) }

// Number returns the number of requested devices.
func (r DeviceRequest) Number() int { return cmp.Or(r.Count, 1) }

func (t *TaskTemplate) checkDevices(p *meta.Problems, at string) {
	seen := map[string]bool{}
	for i, r := range t.Devices {
		here := at + index(i)
		switch {
		case !deviceClass().MatchString(r.Class) && !cdiKind().MatchString(r.Class):
			p.Add(here+".class", "%q is not a valid class of devices; write one like serial, nvidia.com/gpu or nvidia.com/gpu=0", r.Class)
		case seen[r.Class]:
			p.Add(here+".class", "%s is listed twice; write a count", r.Class)
		}
		seen[r.Class] = true
		r.checkPath(p, here+".path", t.Devices[:i])
		if r.Count < 0 || r.Count > MaxDevices {
			p.Add(here+".count", "%d is out of range; 1 to %d are allowed", r.Count, MaxDevices)
		} else if strings.Contains(r.Class, "=") && r.Count > 1 {
			p.Add(here+".count", "%d is too many: there is only one %s", r.Count, r.Class)
		}
	}
}

func (r DeviceRequest) checkPath(p *meta.Problems, at string, earlier []DeviceRequest) {
	samePath := func(o DeviceRequest) bool { return path.Clean(o.Path) == path.Clean(r.Path) }
	switch {
	case r.Path == "":
	case !path.IsAbs(r.Path) || strings.ContainsRune(r.Path, 0) || isReserved(path.Clean(r.Path)):
		p.Add(at, "%q is not a path for a device; write one like /dev/ttyACM0", r.Path)
	case cdiKind().MatchString(r.Class):
		p.Add(at, "has no effect with %s, whose driver chooses the paths; leave it out", r.Class)
	case r.Number() > 1:
		p.Add(at, "is for one device, and count is %d; leave one of them out", r.Count)
	case slices.ContainsFunc(earlier, samePath):
		p.Add(at, "%s is listed twice", r.Path)
	}
}

func (t *TaskTemplate) checkDeviceRules(p *meta.Problems, at string) {
	if len(t.DeviceCgroupRules) > MaxDevices {
		p.Add(at, "has %d entries; at most %d are allowed", len(t.DeviceCgroupRules), MaxDevices)
	}
	for i, rule := range t.DeviceCgroupRules {
		if !deviceRule().MatchString(rule) {
			p.Add(at+index(i), "%q is not a rule; write the type, the numbers and the access, like \"c 188:* rwm\"", rule)
		}
	}
}

// HasDevices reports whether any container of a task requests devices.
func (t *TaskTemplate) HasDevices() bool {
	for c := range t.containers() {
		if len(c.Devices) > 0 {
			return true
		}
	}
	return len(t.Devices) > 0
}

// EffectiveDevices returns requests of a task as they take effect. A task of a Compose service shares its devices, as
// in Docker. Its template does not say so, because an unchanged file must give the same template in every release.
func EffectiveDevices(t *Task, requests []DeviceRequest) []DeviceRequest {
	if t.Metadata.Annotations[AnnotationCompose] == "" {
		return requests
	}
	requests = slices.Clone(requests)
	for i := range requests {
		requests[i].Shared = true
	}
	return requests
}

// deviceCounts are numbers of devices by class. Single devices of CDI are counted by their names.
type deviceCounts map[string]int

// raise makes each number at least that of other.
func (c deviceCounts) raise(other deviceCounts) {
	for class, number := range other {
		c[class] = max(c[class], number)
	}
}

// deviceUse is what containers need of a node's devices. Exclusive requests add up. Shared ones do not, since a node
// gives them the same devices.
type deviceUse struct{ exclusive, shared deviceCounts }

func newDeviceUse() deviceUse { return deviceUse{deviceCounts{}, deviceCounts{}} }

// add counts the requests of a container. A single device counts for its kind, too, and by the name that the node has
// for it.
func (u deviceUse) add(n *Node, all []DeviceRequest) {
	shared := deviceCounts{}
	for _, r := range all {
		c := u.exclusive
		if r.Shared {
			c = shared
		}
		kind, _, one := strings.Cut(r.Class, "=")
		if !one {
			c[r.Class] += r.Number()
			continue
		}
		for _, name := range devicesOf(n, r.Class) {
			c[name]++
			c[kind]++
		}
	}
	u.shared.raise(shared)
}

// sharedOf returns how many devices of a class are shared.
func (u deviceUse) sharedOf(class string) int {
	named := 0
	for name := range u.shared {
		if strings.HasPrefix(name, class+"=") {
			named++
		}
	}
	return max(u.shared[class], named)
}

// classes returns the classes in use. A single device comes before its kind.
func (u deviceUse) classes() []string {
	all := slices.Concat(meta.SortedKeys(u.exclusive), meta.SortedKeys(u.shared))
	slices.Sort(all)
	slices.Reverse(all)
	return slices.Compact(all)
}

// devicesOf returns the devices that a name of CDI stands for on a node.
func devicesOf(n *Node, name string) []string {
	if all := n.Status.DeviceNames[name]; len(all) > 0 {
		return all
	}
	return []string{name}
}

// devicesAsked returns the devices that the containers of a task need at the same time. Init containers run one at a time, and release
// their devices when they have ended.
func devicesAsked(n *Node, t *Task) deviceUse {
	all := newDeviceUse()
	all.add(n, EffectiveDevices(t, t.Spec.Devices))
	for i := range t.Spec.Sidecars {
		all.add(n, t.Spec.Sidecars[i].Devices)
	}
	if t.Status.Initialized == len(t.Spec.InitContainers) {
		return all
	}
	for i := range t.Spec.InitContainers {
		first := newDeviceUse()
		first.add(n, t.Spec.InitContainers[i].Devices)
		all.exclusive.raise(first.exclusive)
		all.shared.raise(first.shared)
	}
	return all
}

// devicesTaken returns the devices that a task requests, and the single devices that it got.
func devicesTaken(n *Node, t *Task) deviceUse {
	all := devicesAsked(n, t)
	for _, id := range t.Status.Devices {
		if strings.HasPrefix(id, "/") {
			continue // nobody requests a device by its path
		}
		kind, _, _ := strings.Cut(id, "=")
		sharesKind := all.shared[kind] > 0 && all.exclusive[kind] == 0
		for _, name := range devicesOf(n, id) {
			if sharesKind || all.shared[name] > 0 {
				all.shared[name] = 1
			} else {
				all.exclusive[name] = max(all.exclusive[name], 1)
			}
		}
	}
	return all
}

// LackingDevice is a class of devices of which a node has too few for a task.
type LackingDevice struct {
	Class string
	// All is the number of devices on the node, Free the number of unused ones.
	All, Free int
	// Holder is the task that has the device, if a single device was requested.
	Holder string
}

// LacksDevice returns a class of devices of which a node has too few for a task, given the other tasks there, or nil.
func LacksDevice(n *Node, t *Task, others []*Task) *LackingDevice {
	if !t.Spec.HasDevices() {
		return nil
	}
	used, holder := newDeviceUse(), map[string]string{}
	for _, o := range others {
		if o == t || o.Status.Phase.Terminal() || !o.Spec.HasDevices() {
			continue
		}
		taken := devicesTaken(n, o)
		if SameSlot(o, t) { // a program need not expect a second copy of itself at its device
			taken.exclusive.raise(taken.shared)
			clear(taken.shared)
		}
		used.shared.raise(taken.shared)
		for _, class := range taken.classes() {
			used.exclusive[class] += taken.exclusive[class]
			holder[class] = o.Metadata.Name
		}
	}
	wants := devicesAsked(n, t)
	after := newDeviceUse()
	after.shared.raise(used.shared)
	after.shared.raise(wants.shared)
	for _, class := range wants.classes() {
		all := n.Status.Devices[class]
		left := all - used.exclusive[class]
		if wants.exclusive[class]+after.sharedOf(class) <= left {
			continue
		}
		lacks := LackingDevice{Class: class, All: all, Free: max(left-used.sharedOf(class), 0)}
		if strings.Contains(class, "=") {
			lacks.Holder = holder[class]
		}
		return &lacks
	}
	return nil
}
