package v1

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// Capabilities are the Linux capabilities of the programs in a task, with or without the prefix CAP_.
type Capabilities struct {
	// Add lists capabilities to add to the default set, such as NET_ADMIN, or ALL.
	Add []string `json:"add,omitempty"`
	// Drop lists capabilities to remove before any are added. ALL leaves only those in Add.
	Drop []string `json:"drop,omitempty" project:"confined"`
}

// AllCapabilities stands for all of them.
const AllCapabilities = "ALL"

// capabilityNames are the capabilities of the kernel, in numeric order.
var capabilityNames = strings.Fields(`CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE
	NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE
	SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF
	CHECKPOINT_RESTORE`)

// Of returns the resulting capabilities, with the semantics of Docker: adding ALL results in all but the dropped ones, dropping ALL in
// the added ones only. All names begin with CAP_.
func (c Capabilities) Of(usual, all []string) []string {
	add, drop := fullNames(c.Add), fullNames(c.Drop)
	switch every := fullNames([]string{AllCapabilities})[0]; {
	case slices.Contains(add, every):
		usual, add = all, nil
	case slices.Contains(drop, every):
		usual, drop = nil, nil
	}
	left := slices.DeleteFunc(slices.Clone(usual), func(name string) bool { return slices.Contains(drop, name) })
	for _, name := range add {
		if !slices.Contains(left, name) {
			left = append(left, name)
		}
	}
	return left
}

func fullNames(names []string) []string {
	full := make([]string, len(names))
	for i, name := range names {
		full[i] = "CAP_" + strings.TrimPrefix(name, "CAP_")
	}
	return full
}

func (c Capabilities) validate(p *meta.Problems, at string) {
	allowed := append([]string{AllCapabilities}, capabilityNames...)
	for _, list := range []struct {
		field string
		names []string
	}{{".add", c.Add}, {".drop", c.Drop}} {
		for i, name := range list.names {
			if short := strings.TrimPrefix(name, "CAP_"); !slices.Contains(allowed, short) {
				p.Add(at+list.field+index(i), "%s", notAllowed(short, allowed))
			}
		}
	}
}

// Sysctls are settings of the kernel by name, like net.core.somaxconn.
type Sysctls map[string]Sysctl

// Sysctl is a number, or a string of several numbers.
type Sysctl string

// UnmarshalJSON accepts numbers, too.
func (s *Sysctl) UnmarshalJSON(data []byte) error {
	text, err := scalar(data)
	*s = Sysctl(text)
	return err
}

// TypeSchema implements meta.TypeSchemer.
func (Sysctl) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "text or number", Schema: map[string]any{"type": []string{"string", "number"}}}
}

var (
	sysctlForm = meta.Pattern(`^[a-z0-9_-]+(\.[A-Za-z0-9_-]+)+$`)
	// ownSysctls match the settings that each network or IPC namespace has for itself. Some of net. are global all the same; which
	// ones depends on the kernel.
	ownSysctls = meta.Pattern(`^(net\.[A-Za-z0-9_.-]+$|fs\.mqueue\.[a-z_]+$|kernel\.(msgmax|msgmnb|msgmni|sem|shmall|shmmax|shmmni|shm_rmid_forced)$)`)
)

func (s Sysctls) validate(p *meta.Problems, at string) {
	for _, name := range meta.SortedKeys(s) {
		switch here, value := at+"."+name, string(s[name]); {
		case !sysctlForm().MatchString(name):
			p.Add(here, "%q is not a valid name of a setting; write it like net.core.somaxconn", name)
		case !ownSysctls().MatchString(name):
			p.Add(here, "applies to the whole node; a task can set only net.*, fs.mqueue.*, kernel.shm*, kernel.msg* and kernel.sem")
		case strings.TrimSpace(value) == "" || strings.ContainsAny(value, "\n\x00"):
			p.Add(here, "has no value; write a number, or several in one string")
		}
	}
}

// checkOptions checks the fields about devices, the kernel and the network.
func (t *TaskTemplate) checkOptions(p *meta.Problems, at string) {
	if t.Privileged && len(t.Capabilities.Add)+len(t.Capabilities.Drop) > 0 {
		p.Add(at+".capabilities", "have no effect with privileged, which grants all of them; leave them out")
	}
	t.Capabilities.validate(p, at+".capabilities")
	t.checkDevices(p, at+".devices")
	t.checkDeviceRules(p, at+".deviceCgroupRules")
	t.Sysctls.validate(p, at+".sysctls")
	t.ExtraHosts.validate(p, at+".extraHosts")
	t.DNS.validate(p, at+".dns")
}

// Ulimits are limits by name, like those of ulimit in a shell.
type Ulimits map[string]Ulimit

// Ulimit is a limit for each process. A single number sets both soft and hard; -1 means unlimited.
type Ulimit struct {
	// Soft is the effective limit.
	Soft int64 `json:"soft"`
	// Hard is the value up to which a process may raise the soft limit.
	Hard int64 `json:"hard"`
}

// Unlimited means that there is no limit.
const Unlimited = -1

// ulimitNames are the limits of the kernel.
var ulimitNames = []string{"as", "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss", "rtprio", "rttime",
	"sigpending", "stack"}

// UnmarshalJSON accepts a number or {soft, hard}.
func (u *Ulimit) UnmarshalJSON(data []byte) error {
	wrong := errors.New("write a whole number, or {soft: number, hard: number}; -1 is unlimited")
	if data = bytes.TrimSpace(data); len(data) == 0 || data[0] != '{' {
		if json.Unmarshal(data, &u.Soft) != nil || data[0] == 'n' {
			return wrong
		}
		u.Hard = u.Soft
		return nil
	}
	var both struct{ Soft, Hard *int64 }
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if dec.Decode(&both) != nil || both.Soft == nil || both.Hard == nil {
		return wrong
	}
	u.Soft, u.Hard = *both.Soft, *both.Hard
	return nil
}

// MarshalJSON writes a single number if both limits are the same.
func (u Ulimit) MarshalJSON() ([]byte, error) {
	if u.Soft == u.Hard {
		return json.Marshal(u.Soft)
	}
	type both Ulimit
	return json.Marshal(both(u))
}

// TypeSchema implements meta.TypeSchemer.
func (Ulimit) TypeSchema() meta.TypeSchema {
	number := map[string]any{"type": "integer", "minimum": Unlimited}
	return meta.TypeSchema{Name: "number or {soft, hard}", Schema: map[string]any{"anyOf": []any{number, map[string]any{
		"type": "object", "properties": map[string]any{"soft": number, "hard": number}, "required": []string{"soft", "hard"}, "additionalProperties": false}}}}
}

func (u Ulimits) validate(p *meta.Problems, at string) {
	for _, name := range meta.SortedKeys(u) {
		l, here := u[name], at+"."+name
		switch {
		case !slices.Contains(ulimitNames, name):
			p.Add(here, "%s", notAllowed(name, ulimitNames))
		case l.Soft < Unlimited || l.Hard < Unlimited:
			p.Add(here, "is negative; write a number from 0, or -1 for no limit")
		case l.Hard != Unlimited && (l.Soft == Unlimited || l.Soft > l.Hard):
			p.Add(here, "has a soft limit of %s above the hard limit of %d", formatUlimit(l.Soft), l.Hard)
		case name == "nofile" && l.Hard == Unlimited:
			p.Add(here, "cannot be unlimited; the kernel allows 1048576, unless fs.nr_open of the node is set differently")
		}
	}
}

func formatUlimit(n int64) string {
	if n == Unlimited {
		return "unlimited"
	}
	return fmt.Sprint(n)
}

// String returns the limit as people read it.
func (u Ulimit) String() string {
	if u.Soft == u.Hard {
		return formatUlimit(u.Soft)
	}
	return formatUlimit(u.Soft) + " to " + formatUlimit(u.Hard)
}
