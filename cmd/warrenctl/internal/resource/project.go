package resource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

// Project is the name of the stack to which a command is limited. The zero value limits nothing.
type Project string

// ProjectFlag returns the flag that ProjectOf reads.
func ProjectFlag() cli.Flag {
	return &cli.StringFlag{Name: "project", Usage: "only the project `NAME`, in which services also go by their Compose names",
		Action: func(_ *cli.Context, name string) error {
			_, err := ParseProject(name)
			return err
		}}
}

// ParseProject accepts the name of a project as Warren or as Docker writes it.
func ParseProject(name string) (Project, error) {
	if meta.CheckName(name) == "" {
		return Project(name), nil
	}
	ours := strings.ToLower(strings.ReplaceAll(name, "_", "-"))
	if ours = strings.Trim(ours, "-"); meta.CheckName(ours) != "" {
		return "", ctl.WithHint(ctl.Usagef("%q is not the name of a project", name), "warrenctl get projects")
	}
	return Project(ours), nil
}

// ProjectOf returns the project that --project names, if the command has that flag.
func ProjectOf(c *cli.Context) Project {
	project, _ := ParseProject(c.String("project")) // the flag has refused a wrong one
	return project
}

// Suffix returns the words that end a message about the project's objects, if there is a project.
func (j Project) Suffix() string { return ctl.When(j != "", " in the project "+string(j)) }

// Lacks returns the error for something that the project does not have.
func (j Project) Lacks(what string) error {
	return ctl.WithHint(fmt.Errorf("%s: %w%s", what, store.ErrNotFound, j.Suffix()),
		"warrenctl get projects, or warrenctl get all --project %s", j)
}

// Keys returns the objects that some keys mean within the project, and an error for those that mean none.
func (j Project) Keys(ctx context.Context, s *client.Store, keys []meta.Key) (found []meta.Key, _ error) {
	if j == "" || len(keys) == 0 {
		return keys, nil
	}
	members, _, err := j.View(s, client.Filter{Kinds: ctl.Collect(KindsOf(keys), NameOfKind)}).List(ctx)
	if err != nil {
		return nil, err
	}
	var missing []error
	for _, key := range keys {
		if own, ok := j.find(members, key.Name, key.Kind); ok {
			found = append(found, own)
		} else {
			missing = append(missing, j.Lacks(ctl.RefName(key.Kind, key.Name)))
		}
	}
	return found, errors.Join(missing...)
}

// Workloads is like Keys for words that name a task or its workload, with or without a kind. It returns KIND/NAME.
func (j Project) Workloads(ctx context.Context, s *client.Store, words []string) (found []string, _ error) {
	if j == "" || len(words) == 0 {
		return words, nil
	}
	all := append(slices.Clone(workloadKinds), v1.TaskKind.Name)
	members, _, err := j.View(s, client.Filter{Kinds: all}).List(ctx)
	if err != nil {
		return nil, err
	}
	for _, word := range words {
		key, err := TaskKey(word)
		if err != nil {
			return nil, err
		}
		kinds := all
		if key.Name != word {
			kinds = []string{key.Kind}
		}
		own, ok := j.find(members, key.Name, kinds...)
		if !ok {
			return nil, j.Lacks(word)
		}
		found = append(found, ctl.RefName(own.Kind, own.Name))
	}
	return found, nil
}

// find looks a name up as a Compose file means it, and then as it is.
func (j Project) find(members []meta.Object, name string, kinds ...string) (meta.Key, bool) {
	scoped := composename.Shorten(string(j)+"-"+composename.Label(name), meta.MaxName)
	for _, kind := range kinds {
		names := []string{composename.Service(string(j), name), scoped, name}
		if kind == v1.TaskKind.Name { // which no file names
			names = []string{name}
		}
		for _, full := range names {
			key := meta.Key{Kind: kind, Name: full}
			if slices.ContainsFunc(members, func(o meta.Object) bool { return o.Key() == key }) {
				return key, true
			}
		}
	}
	return meta.Key{}, false
}

// Deployed returns what deleting the project removes.
func (j Project) Deployed(ctx context.Context, s *client.Store) ([]meta.Object, error) {
	all, _, err := s.Only(projects.Kinds...).List(ctx)
	return projects.NewIndex(all).Deployed(string(j)), err
}

// LoginsOfVolumes returns the Secrets that cannot be deleted while the volumes among some objects stay.
func LoginsOfVolumes(objects []meta.Object) (keys []meta.Key) {
	for _, v := range All[*v1.Volume](objects) {
		keys = append(keys, v.Spec.References()...)
	}
	return keys
}
