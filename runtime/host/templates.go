package host

import (
	"cmp"
	"strconv"

	v1 "warren.io/warren/apis/v1"
)

// ExpandTemplates replaces the templates for the task and its service. Those for the node are left to the host.
func (t *Task) ExpandTemplates(text string) string {
	return v1.ExpandTemplates(text, func(name string) string {
		switch name {
		case "Service.Name", "Service.ID":
			workload, _ := v1.JobOfService(t.Service)
			return workload
		case "Task.Name":
			return cmp.Or(t.Within, t.Name)
		case "Task.ID":
			return strconv.FormatInt(t.UID, 10)
		case "Task.Slot":
			if t.Slot == 0 { // as in Swarm, the node tells the tasks of a global service apart
				return "{{.Node.ID}}"
			}
			return strconv.Itoa(t.Slot)
		}
		return "{{." + name + "}}"
	})
}
