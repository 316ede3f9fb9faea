// Package rights keeps a change of a user from giving more than it names.
package rights

import (
	"cmp"
	"maps"

	v1 "warren.io/warren/apis/v1"
)

// annotation has the project to which a user was limited as a technician. The spec cannot keep it under another role,
// since earlier releases refuse that.
const annotation = "warren.io/technician-project"

// KeepProject completes u, which is to replace old, so that only a write that names a project changes it.
// The project outlasts other roles. KeepProject has to come before the defaults, which would lift the limit.
func KeepProject(old, u *v1.User) {
	project, isRecorded := old.Metadata.Annotations[annotation]
	if old.Spec.Role == v1.RoleTechnician {
		project = old.Spec.Project
	}
	isTechnician := u.Spec.Role == v1.RoleTechnician
	if isTechnician {
		project = cmp.Or(u.Spec.Project, project)
		u.Spec.Project = project
	}
	// Once there is a record, it is overwritten and never left out, since admission would put the old one back.
	if needsRecord := isRecorded || !isTechnician && project != v1.AllProjects; !needsRecord {
		project = ""
	}
	u.Metadata.Annotations = maps.Clone(u.Metadata.Annotations)
	u.Metadata.Annotate(annotation, project)
}

// Includes reports whether a user has all rights of another spec. A technician's spec without a project keeps the user's.
// Neither a viewer nor a technician includes the other: only the viewer sees variables and all logs.
func Includes(user, other v1.UserSpec) bool {
	if user.Role != other.Role {
		return user.Role.AtLeast(v1.RoleOperator) && user.Role.AtLeast(other.Role)
	}
	return user.Project == v1.AllProjects || other.Project == "" || other.Project == user.Project
}
