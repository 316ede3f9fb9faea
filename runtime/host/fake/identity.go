package fake

import (
	"cmp"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// replica identifies the changed files of a slot on the disk.
type replica struct {
	service string
	slot    int
}

// identity is what the process of a container gets from its machine, apart from volumes.
type identity struct {
	hostname   string
	replica    replica
	hasUploads bool  // it has a writable Secret or Config
	foundFiles int64 // see FoundFiles
}

func (m *Machine) identityOf(w *host.Task) identity {
	name := v1.ExpandTemplates(w.ExpandTemplates(w.Template.HostnameOf(w.Slot)), func(field string) string {
		if field == "Node.Hostname" {
			return cmp.Or(m.Info.Hostname, m.Name)
		}
		return m.Name
	})
	return identity{hostname: cmp.Or(name, w.Within, w.Name), replica: replica{w.Service, w.Slot},
		hasUploads: w.Template.HasWritableSources()}
}

// Hostname returns the host name in a container. That of the machine is Info.Hostname, or else its name.
func (m *Machine) Hostname(task string) string { return m.containers[task].hostname }

// SavedFiles returns the version of what the tasks of a slot have written to their Secrets and Configs on this machine,
// or 0 if they have written nothing.
func (m *Machine) SavedFiles(service string, slot int) int64 { return m.files[replica{service, slot}] }

// FoundFiles returns what SavedFiles was when the process of a container started.
func (m *Machine) FoundFiles(task string) int64 { return m.containers[task].foundFiles }

// HasChangedFiles reports whether a slot has data in the writable Secrets and Configs of a template.
func (m *Machine) HasChangedFiles(service string, slot int, t *v1.TaskTemplate) bool {
	return t.HasWritableSources() && m.SavedFiles(service, slot) != 0
}

// openFiles shows a process that starts what its predecessors on this machine have written.
func (m *Machine) openFiles(b *container) {
	if b.hasUploads {
		b.foundFiles = m.files[b.replica]
	}
	if b.behavior.ChangesFiles {
		m.saveFiles(b)
	}
	b.ChangedFiles = b.behavior.ChangesFiles || b.foundFiles != 0
}

// closeFiles is called when a process exits at its stop signal. As on a real machine, its State does not show the result.
func (m *Machine) closeFiles(b *container) {
	if b.behavior.SavesAtStop {
		m.saveFiles(b)
	}
}

func (m *Machine) saveFiles(b *container) {
	if !b.hasUploads {
		return
	}
	version := b.foundFiles + 1
	if m.OnSaveFiles != nil {
		version = m.OnSaveFiles(b.replica.service, b.replica.slot, b.foundFiles)
	}
	m.files[b.replica] = version
}
