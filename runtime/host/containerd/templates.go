package containerd

import (
	"fmt"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
)

// maxHostname is the kernel's limit.
const maxHostname = 64

// expandTemplates replaces the templates in the host name and the variables of a task that is about to start.
func expandTemplates(t *host.Task, node string) error {
	var machine unix.Utsname
	if err := unix.Uname(&machine); err != nil {
		return fmt.Errorf("read the machine's host name: %w", err)
	}
	ofNode := map[string]string{
		"Node.Hostname":              unix.ByteSliceToString(machine.Nodename[:]),
		"Node.Name":                  node,
		"Node.ID":                    node,
		"Node.Platform.Architecture": unix.ByteSliceToString(machine.Machine[:]), // x86_64, as in Swarm
		"Node.Platform.OS":           runtime.GOOS,
	}
	expand := func(text string) string {
		return v1.ExpandTemplates(t.ExpandTemplates(text), func(name string) string { return ofNode[name] })
	}
	name := expand(t.Template.Hostname)
	if len(name) > maxHostname {
		return fmt.Errorf("%w: hostname %s becomes %s, which is longer than %d characters",
			errInvalid, t.Template.Hostname, name, maxHostname)
	}
	t.Template.Hostname = name
	if t.Template.EnvTemplates {
		t.Template.Env = slices.Clone(t.Template.Env) // the desired state shares the list
		for i, v := range t.Template.Env {
			t.Template.Env[i].Value = expand(v.Value)
		}
	}
	return nil
}
