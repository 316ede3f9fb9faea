package v1

import "warren.io/warren/apis/meta"

// EmptyDir is a directory of a task on the disk of its node.
type EmptyDir struct {
	// Name identifies the directory within the task. Containers that use the same name share the directory.
	Name string `json:"name" project:"confined"`
	// Size is the size limit, such as 500Mi. A task that exceeds it is stopped and replaced. Default: no limit.
	Size meta.Bytes `json:"size,omitempty" project:"confined"`
}

func (d *EmptyDir) validate(p *meta.Problems, at string) {
	if d == nil {
		return
	}
	if why := meta.CheckName(d.Name); why != "" {
		p.Add(at+".name", "%s", why)
	}
	checkMemorySize(p, at+".size", d.Size)
}

// ReasonDiskLimit is set by the host. A rejected task with this reason has exceeded the size of an emptyDir.
const ReasonDiskLimit = "DiskLimit"
