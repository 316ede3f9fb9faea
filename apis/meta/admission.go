package meta

// Preparer is a spec that is stored in another form than users write it.
type Preparer interface {
	// Prepare converts what the user wrote into the stored form. old is the spec that it replaces, nil for a new object.
	Prepare(old any, p *Problems)
}

// InputDefaulter is a Preparer with fields that have a default, and yet keep their stored value if a user omits them.
type InputDefaulter interface {
	// DefaultInput is like Default, but leaves those fields to Prepare.
	DefaultInput()
}

// SetInputDefaults is SetDefaults for an object that a user has written.
func SetInputDefaults(o Object) {
	if spec, ok := o.SpecOf().(InputDefaulter); ok {
		spec.DefaultInput()
		return
	}
	o.SetDefaults()
}

// Referrer is a spec that depends on other objects, which have to exist.
type Referrer interface{ References() []Key }

// Finisher is the status of an object that does its work once. When it has finished, it does not depend on its references any more.
type Finisher interface{ Finished() bool }

// DeleteProtected is a spec of an object that users cannot delete while another object refers to it.
type DeleteProtected interface{ DeleteProtected() }

// Dependent is a spec whose object waits for others of its kind. at is the path of the field that names them. Cycles are not allowed.
type Dependent interface {
	Dependencies() (names []string, at string)
}

// FindCycle returns the names on a path from name back to itself, beginning and ending with it, or nil if there is none.
func FindCycle(name string, after func(string) []string) []string {
	seen := map[string]bool{}
	var find func(string) []string
	find = func(at string) []string {
		for _, next := range after(at) {
			if next == name {
				return []string{at, name}
			}
			if seen[next] {
				continue
			}
			seen[next] = true
			if rest := find(next); rest != nil {
				return append([]string{at}, rest...)
			}
		}
		return nil
	}
	return find(name)
}
