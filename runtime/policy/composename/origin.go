package composename

import (
	"fmt"
	"strings"

	"warren.io/warren/apis/meta"
)

// What services and volumes record of their Compose file, beside ProjectLabel. The names are outside warren.io, where a
// manager of the last release refuses a limited user all annotations that it does not know.
const (
	// AnnotationSource on a volume is Origin.Source.
	AnnotationSource = "io.warren.compose-source"
	// AnnotationProfiles on a service has its profiles, separated by spaces.
	AnnotationProfiles = "io.warren.compose-profiles"
)

// Origin is what a Compose file calls a service or a volume. Several origins can have one name in the cluster.
type Origin struct {
	// Project is the name of the project, with any '_'. It is "" for an object without a record.
	Project string `json:"project,omitempty"`
	// Source is what a volume is for: a named volume like shop_data, a directory like ./data, or an anonymous volume
	// like web:/cache.
	Source string `json:"source,omitempty"`
}

// OriginOf returns the record of an object.
func OriginOf(o meta.Object) Origin {
	annotations := o.Meta().Annotations
	return Origin{Project: annotations[ProjectLabel], Source: annotations[AnnotationSource]}
}

// Record writes the origin into an object.
func (o Origin) Record(in meta.Object) {
	in.Meta().Annotate(ProjectLabel, o.Project)
	in.Meta().Annotate(AnnotationSource, o.Source)
}

// IsDirectory reports whether a volume stands for a directory beside the Compose file.
func (o Origin) IsDirectory() bool { return strings.HasPrefix(o.Source, "./") }

// AnonymousPath returns where an anonymous volume is mounted, or "" for other volumes.
func (o Origin) AnonymousPath() string {
	_, path, _ := strings.Cut(o.Source, ":")
	if o.IsDirectory() {
		return ""
	}
	return path
}

// CheckSame returns an error if a file would get another project's object, only because the two have the same name in
// the cluster. The name of a volume that a file spells out is meant.
func (o Origin) CheckSame(stored Origin, key meta.Key) error {
	if o.Project == "" || stored.Project == "" || o.Project == stored.Project {
		return nil
	}
	isSameVolume := o.Source != "" && o.Source == stored.Source && !strings.Contains(o.Source, "/")
	if isSameVolume || o.Source == key.Name || stored.Source == key.Name {
		return nil
	}
	return &ClashError{Project: o.Project, Owner: stored.Project, Key: key}
}

// CheckSpelling returns an error if one of some objects is of a project whose name differs from this one only in what
// Label changes. The two would share their set, their network and their domain.
func CheckSpelling(project string, objects []meta.Object) error {
	for _, o := range objects {
		owner := OriginOf(o).Project
		// Anybody can write the annotation, but only the team of a project has its names.
		hasItsName := strings.HasPrefix(o.Key().Name, Label(owner)+"-")
		if owner != project && Label(owner) == Label(project) && hasItsName {
			return &ClashError{Project: project, Owner: owner, Key: o.Key()}
		}
	}
	return nil
}

// ClashError says that the names of two Compose projects meet in the cluster.
type ClashError struct {
	// Owner has the object Key, which Project would get.
	Project, Owner string
	Key            meta.Key
}

func (e *ClashError) Error() string {
	name := strings.ToLower(e.Key.String())
	if Label(e.Project) == Label(e.Owner) {
		return fmt.Sprintf("%s is of the project %s, which the cluster cannot keep apart from %s, since '_' becomes '-'; "+
			"if you mean that project, call it %[2]s, and otherwise choose another name, with -p or name: in the file", name, e.Owner, e.Project)
	}
	return fmt.Sprintf("%s is of the project %s, and the project %s would get it, too; rename the project, or that part of it",
		name, e.Owner, e.Project)
}
