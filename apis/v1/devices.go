package v1

import (
	"cmp"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// DeviceRequest requests devices of the node for the exclusive use of a task.
type DeviceRequest struct {
	// Class is a device class that nodes declare with warren run --device, or a CDI kind such as nvidia.com/gpu. Append =NAME to a CDI kind to
	// request one specific device.
	Class string `json:"class"`
	// Count is the number of devices. Default 1.
	Count int `json:"count,omitempty"`
}

// MaxDevices limits the devices of a task.
const MaxDevices = 100

var (
	deviceClass = meta.Pattern(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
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
		if r.Count < 0 || r.Count > MaxDevices {
			p.Add(here+".count", "%d is out of range; 1 to %d are allowed", r.Count, MaxDevices)
		} else if strings.Contains(r.Class, "=") && r.Count > 1 {
			p.Add(here+".count", "%d is too many: there is only one %s", r.Count, r.Class)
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

// deviceCounts are numbers of devices by class. Single devices of CDI are counted by their names.
type deviceCounts map[string]int

// add counts requests. A single device counts for its kind, too, and by the name that the node has for it.
func (c deviceCounts) add(n *Node, all []DeviceRequest) {
	for _, r := range all {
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
func devicesAsked(n *Node, t *Task) deviceCounts {
	all := deviceCounts{}
	all.add(n, t.Spec.Devices)
	for i := range t.Spec.Sidecars {
		all.add(n, t.Spec.Sidecars[i].Devices)
	}
	if t.Status.Initialized == len(t.Spec.InitContainers) {
		return all
	}
	for i := range t.Spec.InitContainers {
		first := deviceCounts{}
		first.add(n, t.Spec.InitContainers[i].Devices)
		for class, number := range first {
			all[class] = max(all[class], number)
		}
	}
	return all
}

// devicesTaken returns the devices that a task requests, and the single devices that it got.
func devicesTaken(n *Node, t *Task) deviceCounts {
	all := devicesAsked(n, t)
	for _, id := range t.Status.Devices {
		if strings.HasPrefix(id, "/") {
			continue // nobody requests a device by its path
		}
		for _, name := range devicesOf(n, id) {
			all[name] = max(all[name], 1)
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
	used, holder := deviceCounts{}, map[string]string{}
	for _, o := range others {
		if o == t || o.Status.Phase.Terminal() || !o.Spec.HasDevices() {
			continue
		}
		for class, number := range devicesTaken(n, o) {
			used[class] += number
			holder[class] = o.Metadata.Name
		}
	}
	wants := devicesAsked(n, t)
	for _, class := range slices.Backward(meta.SortedKeys(wants)) { // a single device comes before its kind
		lacks := LackingDevice{Class: class, All: n.Status.Devices[class], Free: max(n.Status.Devices[class]-used[class], 0)}
		if wants[class] <= lacks.Free {
			continue
		}
		if strings.Contains(class, "=") {
			lacks.Holder = holder[class]
		}
		return &lacks
	}
	return nil
}
