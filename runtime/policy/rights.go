package policy

import (
	"cmp"
	"maps"
	"slices"

	v1 "warren.io/warren/apis/v1"
)

// This file keeps a change of a user from giving more than it names.

// projectAnnotation has the project to which a user was limited as a technician. The spec cannot keep it under another role,
// where a project has another meaning.
const projectAnnotation = "warren.io/technician-project"

// limitAnnotation has the projects to which a user was limited as a viewer or an operator, or AllProjects. It is apart
// from that of technicians, who have always become operators of everything.
const limitAnnotation = "warren.io/limited-to"

// KeepProject completes u, which is to replace old, so that only a write that names a project changes it.
// The project outlasts other roles. KeepProject has to come before the defaults, which would lift the limit.
func KeepProject(old, u *v1.User) {
	u.Metadata.Annotations = maps.Clone(u.Metadata.Annotations)
	limit := keepLimit(old, u)
	project, isRecorded := old.Metadata.Annotations[projectAnnotation]
	isTechnician := u.Spec.Role == v1.RoleTechnician
	switch {
	case old.Spec.Role == v1.RoleTechnician:
		project = old.Spec.Project
	case isTechnician && v1.SplitProjects(limit) != nil:
		project = limit
	}
	if isTechnician {
		project = cmp.Or(u.Spec.Project, project)
		u.Spec.Project = project
	}
	// Once there is a record, it is overwritten and never left out, since admission would put the old one back.
	if needsRecord := isRecorded || !isTechnician && project != v1.AllProjects; !needsRecord {
		project = ""
	}
	u.Metadata.Annotate(projectAnnotation, project)
}

// keepLimit is KeepProject for viewers and operators. It returns their limit, which is empty if there never was one.
func keepLimit(old, u *v1.User) string {
	limit, isRecorded := old.Metadata.Annotations[limitAnnotation]
	if old.Spec.Role.IsLimited() {
		limit = old.Spec.Project
	}
	role := u.Spec.Role.Unlimited()
	isInSpec := role == v1.RoleViewer || role == v1.RoleOperator
	if isInSpec {
		if u.Spec.Project == "" && limit != v1.AllProjects {
			u.Spec.Project = limit
		}
		u.Spec.Role, limit = u.Spec.Role.LimitedTo(u.Spec.Project), cmp.Or(u.Spec.Project, limit)
	}
	if isRecorded || !isInSpec {
		u.Metadata.Annotate(limitAnnotation, limit)
	}
	return limit
}

// IncludesRights reports whether a user has all rights of another spec. A technician's spec without a project keeps the user's.
// Neither a viewer nor a technician includes the other: only the viewer sees variables and all logs.
func IncludesRights(user, other v1.UserSpec) bool {
	role, otherRole := user.Role.LimitedTo(user.Project), other.Role.LimitedTo(other.Project)
	projects := v1.SplitProjects(user.Project)
	isOutside := func(name string) bool { return !slices.Contains(projects, name) }
	hasProjects := other.Project != v1.AllProjects && !slices.ContainsFunc(v1.SplitProjects(other.Project), isOutside)
	switch {
	case role.IsLimited():
		return otherRole.IsLimited() && role.Unlimited().AtLeast(otherRole) && hasProjects
	case role != otherRole.Unlimited():
		return role.AtLeast(v1.RoleOperator) && role.AtLeast(otherRole)
	}
	return role != v1.RoleTechnician || user.Project == v1.AllProjects || hasProjects
}
