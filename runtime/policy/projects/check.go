package projects

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// check applies the table to one object of a project.
type check struct {
	*survey         // of the cluster before the write
	next     *Index // and after it
	key      meta.Key
	template *v1.TaskTemplate // nil unless the object has one
	tasks    Tasks
	isNested bool // it is about an object that another one names
	problems []error
	lacking  []*Refusal // all that a grant would mend
}

// Tasks returns the task of a name, or nil.
type Tasks func(name string) *v1.Task

// maxProblems keeps the answer about one object short.
const maxProblems = 10

func (c *check) add(r *Refusal) {
	if r.Key, r.Project = c.key, c.project; len(c.problems) < maxProblems {
		c.problems = append(c.problems, r)
	}
	if r.Grant != "" {
		c.lacking = append(c.lacking, r)
	}
}

func (c *check) refuse(at, format string, args ...any) {
	c.add(&Refusal{At: at, Problem: fmt.Sprintf(format, args...)})
}

// require refuses a value unless the project has a grant for it.
func (c *check) require(at, grant, value, problem string) {
	if !matches(c.grant(grant), value) {
		c.add(&Refusal{At: at, Problem: problem, Grant: grant, Value: value})
	}
}

func (c *check) err() error { return errors.Join(c.problems...) }

// walk checks a value and all that is below it.
func (c *check) walk(at string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			c.walk(at, v.Elem())
		}
	case reflect.Slice:
		for i := range v.Len() {
			c.walk(fmt.Sprintf("%s[%d]", at, i), v.Index(i))
		}
	case reflect.Struct:
		c.walkStruct(at, v)
	default:
	}
}

func (c *check) walkStruct(at string, v reflect.Value) {
	table := c.fields[v.Type().Name()]
	if whole := table[""]; whole != nil {
		whole(c, at, v.Addr())
	}
	for f, value := range v.Fields() {
		name := jsonName(f)
		switch {
		case f.Anonymous:
			c.walk(at, value)
		case value.IsZero(), value.Kind() == reflect.Slice && value.Len() == 0:
		case name != "" && table[name] != nil:
			table[name](c, at+"."+name, value)
		case isConfined(f):
			c.walk(at+"."+name, value)
		default:
			c.refuse(at+"."+name, "cannot be set by a user who is limited to projects")
		}
	}
}

// on makes a rule of a method for values of one type.
func on[T any](f func(c *check, at string, value T)) rule {
	return func(c *check, at string, v reflect.Value) { f(c, at, v.Interface().(T)) }
}

func each(r rule) rule {
	return func(c *check, at string, list reflect.Value) {
		for i := range list.Len() {
			r(c, fmt.Sprintf("%s[%d]", at, i), list.Index(i))
		}
	}
}

// opaque accepts the content of a Secret.
func opaque(*check, string, reflect.Value) {}

func refused(why string) rule {
	return func(c *check, at string, _ reflect.Value) { c.refuse(at, "%s", why) }
}

// needs is for a field that takes an entry of grants.allow.
func needs(permission string) rule {
	return func(c *check, at string, _ reflect.Value) { c.allow(at, permission) }
}

func (c *check) allow(at, permission string) {
	c.require(at, "allow", permission, "reaches beyond the project "+c.project)
}

// granted is for a field whose value has to be in a list of grants.
func granted(grant string) rule {
	return on(func(c *check, at, value string) {
		c.require(at, grant, value, fmt.Sprintf("%s is not shared with the project %s", value, c.project))
	})
}

// reference is for a field that names an object.
func reference(kind *meta.Kind, grant string) rule {
	return on(func(c *check, at, name string) {
		if c.isOwn(key(kind, name)) {
			return
		}
		problem := fmt.Sprintf("the project %s has no %s %s", c.project, strings.ToLower(kind.Name), name)
		if own := key(kind, c.project+"-"+name); c.next.objects[own] != nil && c.isOwn(own) {
			problem += "\ntry: write " + own.Name + ", if you mean the project's own"
		}
		c.require(at, grant, name, problem)
	})
}

// isOwn reports whether an object belongs to the project. One that does not exist yet needs a name that only the
// project can give it.
func (c *check) isOwn(k meta.Key) bool {
	if k.Kind == v1.SecretKind.Name && c.steersUnlimitedSource(k) { // its login may also allow a push
		return false
	}
	for _, x := range []*Index{c.Index, c.next} { // first as it was, since the write itself makes the project a user of it
		if x.objects[k] != nil {
			return x.OfKey(k) == c.project
		}
	}
	return c.isReserved(k.Name)
}

// metadata checks the annotations and labels that a write sets or changes. was is empty for a new object.
func (c *check) metadata(was, is *meta.Metadata, set string) {
	for _, name := range meta.SortedKeys(is.Annotations) {
		value, at := is.Annotations[name], "metadata.annotations."+name
		if strings.HasPrefix(name, v1.AnnotationPullPolicy+".") { // and the name of a container
			continue
		}
		switch r, isListed := annotations()[name]; {
		case value == was.Annotations[name], !isWarrens(name):
		case !isListed:
			c.refuse(at, "only Warren sets it")
		case r != nil && value != "":
			r(c, at, reflect.ValueOf(value))
		}
	}
	for _, name := range meta.SortedKeys(is.Labels) {
		value, at := is.Labels[name], "metadata.labels."+name
		switch {
		case value == was.Labels[name], value == "", !isWarrens(name):
		case name == v1.SetLabel:
			if value != set && !c.isReserved(value) {
				c.refuse(at, "the set %s is not named after the project\ntry: --set %s", value, c.project)
			}
		case name != v1.CronJobLabel || !c.isOwn(key(v1.CronJobKind, value)):
			c.refuse(at, "only Warren sets it")
		}
	}
}

func isWarrens(name string) bool { return strings.Contains(name, "warren.io/") }

func (c *check) taskLabels(at string, labels map[string]string) {
	if slices.ContainsFunc(meta.SortedKeys(labels), isWarrens) {
		c.refuse(at, "only Warren sets those of warren.io")
	}
}

// newName checks the name of an object that is being created.
func (c *check) newName() {
	const at = "metadata.name"
	name := c.key.Name
	isForeign := func(k meta.Key) bool { return c.OfKey(k) != c.project }
	other := c.NamedAfter(name)
	switch {
	case slices.ContainsFunc(c.derived.users()[c.key], isForeign), other != c.project && len(other) > len(c.project):
		c.refuse(at, "is taken; choose another one")
	case c.steersUnlimitedSource(c.key), c.hasForeignMembers(), c.hasForeignVolumes():
		c.refuse(at, "is taken; choose another one")
	case !c.isReserved(name):
		c.require(at, "names", name, fmt.Sprintf("does not begin with %s-; rename it, or apply a Compose file with --set %[1]s", c.project))
	}
}

// operationName keeps an operation from taking the name of another's, like those of a takeover.
func (c *check) operationName(op *v1.VolumeOperation) {
	const shortened = 40 // as by warrenctl
	volume := strings.TrimRight(op.Spec.Volume[:min(len(op.Spec.Volume), shortened)], ".-")
	if !c.isReserved(c.key.Name) && !strings.HasPrefix(c.key.Name, volume+"-") {
		c.refuse("metadata.name", "does not begin with %s-", volume)
	}
}

// hasForeignVolumes reports whether a new object would get the volumes that Warren has made for an earlier one of
// another project. They go by the name alone.
func (c *check) hasForeignVolumes() bool {
	return slices.ContainsFunc(all[*v1.Volume](c.Index), func(v *v1.Volume) bool {
		return originOf(v) == c.key && c.Of(v) != "" && c.Of(v) != c.project
	})
}

// restoredSources refuses earlier versions of what is only granted: a password may have been replaced to lock the
// project out of something.
func (c *check) restoredSources(at, list string) {
	for part := range strings.FieldsSeq(list) {
		source, _, _ := strings.Cut(part, "=")
		if kind, name, _ := strings.Cut(source, "/"); !c.isOwn(meta.Key{Kind: kind, Name: name}) {
			c.refuse(at, "%s is no object of the project %s", source, c.project)
		}
	}
}

func (c *check) ownName(at, name string) {
	if !c.isReserved(name) {
		c.refuse(at, "%s is not named after the project %s", name, c.project)
	}
}

func (c *check) ownNames(at, names string) {
	for name := range strings.FieldsSeq(names) {
		c.ownName(at, name)
	}
}

// origin keeps an object from standing in for one of another namespace, whose next apply would go to it.
func (c *check) origin(at, origin string) {
	parts := strings.Split(origin, "/")
	isNamed := parts[0] == "default" && len(parts) > 2 && c.isReserved(parts[2])
	if parts[0] != c.project && !isNamed {
		c.refuse(at, "is of another namespace than %s; write that one in the manifest", c.project)
	}
}
