package compose

import (
	"cmp"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/resource"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest/loader"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
)

// stack is the project of a command, as the cluster has it.
type stack struct {
	*call
	s       *client.Store
	project resource.Project
	name    string         // as Docker writes it
	read    *loader.Result // an outline, or nil if the project is given by its name alone
	index   *projects.Index
	// misspelled says that the cluster has another project under the name, or is nil.
	misspelled error
}

// openStack finds the project, and refuses one that only has the same name in the cluster. It reads the files if they
// are asked for, or nothing else names the project.
func (x *call) openStack(needsFiles bool) (*stack, error) {
	st, err := x.findStack(needsFiles)
	if err != nil {
		return nil, err
	}
	return st, st.misspelled
}

// openToRead is openStack for a command that only shows something, and so takes either spelling of a name.
func (x *call) openToRead() (*stack, error) { return x.findStack(false) }

func (x *call) findStack(needsFiles bool) (st *stack, err error) {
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
	st.misspelled = composename.CheckSpelling(name, all)
	return st, nil
}

// kinds returns those that the command has to know. Configs can be large.
func (st *stack) kinds() []string {
	if st.c.Command.Name == "down" {
		return projects.Kinds
	}
	return []string{v1.ServiceKind.Name}
}

// deployed returns those of some services that the cluster has. Each of the others has to be in the files.
func (st *stack) deployed(names []string) (found []*v1.Service, _ error) {
	all := st.index.Deployed(string(st.project))
	for _, name := range names {
		full := composename.Service(string(st.project), name)
		svc := cmp.Or(resource.Find[*v1.Service](all, full), resource.Find[*v1.Service](all, name))
		if svc != nil {
			found = append(found, svc)
		} else if !st.isWritten(full) {
			return nil, st.project.Lacks(ctl.RefName(v1.ServiceKind.Name, name))
		}
	}
	return found, nil
}

// isWritten reports whether the files have a service, in any profile.
func (st *stack) isWritten(service string) bool {
	read := st.read
	if read == nil && st.readsFiles() {
		read, _ = st.load() // the name of the project has been enough so far
	}
	if read == nil || read.Project == nil {
		return false
	}
	_, ok := read.Project.Written(service)
	return ok
}

func refsOf(services []*v1.Service) []string {
	return ctl.Collect(services, func(s *v1.Service) string { return ctl.RefName(s.Kind, s.Metadata.Name) })
}

// run runs a verb that has --project.
func (st *stack) run(verbAndFlags []string, names ...string) error {
	return st.call.run(append(verbAndFlags, "--project="+string(st.project)), names...)
}
