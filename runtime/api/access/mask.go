package access

import (
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/policy/mask"
)

// masked returns an object, which may be nil, as a technician sees it.
func masked(o meta.Object) meta.Object { return mask.Object(o) }

// forViewers returns a stored object as a viewer sees it, or nil if it is damaged.
func forViewers(stored []byte) []byte {
	o, err := v1.Kinds.Decode(stored)
	if err != nil {
		return nil
	}
	text, _ := meta.Encode(mask.For(v1.RoleViewer, o)) // what was decoded can be encoded
	return text
}

// MaskAnswer returns the answer of why as the caller may see it. The log lines in it may be those of any project.
func (c Caller) MaskAnswer(lines []string) (out []string) {
	if c.Role != v1.RoleTechnician {
		return lines
	}
	for _, line := range lines {
		if who, _, quotes := strings.Cut(line, " wrote: "); quotes && c.Project != "" {
			line = who + " wrote: (see warrenctl logs)"
		}
		out = append(out, mask.Change(line))
	}
	return out
}

// MaskCheck returns the message of a node's check as the caller may see it. That of the kiosk directory may quote a
// refused value. A caller without a role uses the open port for health, which a technician can reach, too.
func (c Caller) MaskCheck(message string) string {
	if c.Role.IsLimited() { // it may name any file, image or volume
		return ""
	}
	if c.Role != v1.RoleTechnician && c.Role != "" {
		return message
	}
	return mask.Rejected(message)
}
