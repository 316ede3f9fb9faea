package v1

import (
	"strconv"

	"warren.io/warren/apis/meta"
)

// Group is the name or the number of a group.
type Group string

// MaxGroups limits the supplemental groups of a task.
const MaxGroups = 64

var groupForm = meta.Pattern(`^[A-Za-z0-9_][A-Za-z0-9_.-]*$`)

// ID returns the number of a group. ok is false for a name.
func (g Group) ID() (id uint32, ok bool) {
	n, err := strconv.ParseUint(string(g), 10, 31)
	return uint32(n), err == nil
}

// UnmarshalJSON accepts numbers, too.
func (g *Group) UnmarshalJSON(data []byte) error {
	text, err := scalar(data)
	*g = Group(text)
	return err
}

// TypeSchema implements meta.TypeSchemer.
func (Group) TypeSchema() meta.TypeSchema {
	return meta.TypeSchema{Name: "name or number", Schema: map[string]any{"type": []string{"string", "integer"}}}
}

func checkGroups(p *meta.Problems, at string, all []Group) {
	if len(all) > MaxGroups {
		p.Add(at, "has %d entries; at most %d are allowed", len(all), MaxGroups)
	}
	for i, g := range all {
		_, isID := g.ID()
		if _, err := strconv.ParseFloat(string(g), 64); !isID && (err == nil || !groupForm().MatchString(string(g))) {
			p.Add(at+index(i), "%q is not a valid group; write a name, or a number from 0 to 2147483647", g)
		}
	}
}

// numericGroups returns the groups that mean the same in every image.
func numericGroups(all []Group) (out []Group) {
	for _, g := range all {
		if _, ok := g.ID(); ok {
			out = append(out, g)
		}
	}
	return out
}
