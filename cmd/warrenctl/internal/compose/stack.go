package compose

import (
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/loader"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
)

// stack is the project of a command that changes something, as the cluster has it.
type stack struct {
	*call
	s       *client.Store
	project resource.Project
	name    string         // as Docker writes it
	read    *loader.Result // nil if the project is given by its name alone
	index   *projects.Index
}

// openStack finds the project, and refuses one that only has the same name in the cluster. It reads the files if they
// are asked for, or nothing else names the project.
func (x *call) openStack(needsFiles bool) (st *stack, err error) {
	st = &stack{call: x}
	name, isNamed := x.givenName()
	if isNamed {
		if st.project, err = resource.ParseProject(name); err != nil {
			return nil, err
		}
	}
	if needsFiles || !isNamed {
		if st.read, err = x.load(); err != nil {
			return nil, err
		}
		st.project, name = resource.Project(st.read.Project.Name), st.read.Project.DockerName
	}
	if st.s, err = x.p.Client(x.c); err != nil {
		return nil, err
	}
	all, _, err := st.s.Only(st.kinds()...).List(x.c.Context)
	if err != nil {
		return nil, err
	}
	st.name, st.index = name, projects.NewIndex(all)
	return st, composename.CheckSpelling(name, all)
}

// kinds returns those that the command has to know. Configs can be large.
func (st *stack) kinds() []string {
	if st.c.Command.Name == "down" {
		return projects.Kinds
	}
	return []string{v1.ServiceKind.Name}
}

// run runs a verb that has --project.
func (st *stack) run(verbAndFlags []string, names ...string) error {
	return st.call.run(append(verbAndFlags, "--project="+string(st.project)), names...)
}
