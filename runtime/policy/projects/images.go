package projects

import (
	"errors"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// Repository returns the name of an image without its tag, its digest and Docker Hub's prefixes, like shop/web.
func Repository(ref string) string {
	name, _, _ := strings.Cut(v1.ImageName(ref), "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i]
	}
	return name
}

// OfImage returns the project to which the name of an image is reserved, or "". shop has shop/web and shop-web, also
// after HOST:PORT, as a push names them. It does not have shop, or the project redis could replace that image.
func (x *Index) OfImage(ref string) string {
	name := Repository(ref)
	if registry, rest, _ := strings.Cut(v1.FullImageName(ref), "/"); strings.Contains(registry, ":") {
		name = Repository(rest)
	} else if registry != "docker.io" {
		return ""
	}
	first, _, _ := strings.Cut(name, "/")
	if project := x.NamedAfter(first); project != name {
		return project
	}
	return ""
}

// image refuses what a node would start although the project could not pull it. A node falls back on its cache and on
// the logins of other nodes when a registry refuses, so a login of the task proves nothing.
func (c *check) image(at, ref string) {
	repository := Repository(ref)
	if problem := c.imageProblem(ref); problem != "" {
		c.require(at, "images", repository, "the image "+repository+" "+problem)
	}
	// A node finds content by its digest, whatever the name before it.
	digest := v1.ImageDigest(ref)
	if names := c.namesOfDigest(digest); len(names) > 0 && !slices.ContainsFunc(names, c.mayRun) && !c.hasRun(digest) {
		c.refuse(at, "the digest is not that of an image of the project %s", c.project)
	}
}

// hasRun reports whether a service of the project has had some content under a name that it may still use. After a later
// build, no tag tells that any more.
func (s *survey) hasRun(digest string) bool {
	return s.revisions != nil && slices.ContainsFunc(s.revisions(), func(r *v1.Revision) bool {
		ran := slices.Concat(r.Spec.Template.AllImages(), r.Status.Image.Containers)
		ran = slices.DeleteFunc(ran, func(ref string) bool { return v1.ImageDigest(ref) != digest })
		if r.Status.Image.Digest == digest {
			ran = append(ran, r.Spec.Template.Image)
		}
		return r.Status.Good && s.Of(r) == s.project && slices.ContainsFunc(ran, s.mayRun)
	})
}

func (s *survey) mayRun(ref string) bool {
	return s.imageProblem(ref) == "" || matches(s.grant("images"), Repository(ref))
}

// imageProblem returns why a name needs a grant, or "".
func (s *survey) imageProblem(ref string) string {
	repository, owner := Repository(ref), s.OfImage(ref)
	imported := s.importsOf(repository)
	isImported := slices.ContainsFunc(imported, func(i *v1.ImageCopy) bool {
		return v1.ImageName(i.Spec.Name) == v1.ImageName(ref) || i.Spec.Digest == v1.ImageDigest(ref)
	})
	isOthers := owner != s.project && (len(imported) > 0 || s.hasLimitedUsers(owner))
	isOfficial := strings.HasPrefix(v1.FullImageName(ref), "docker.io/library/") // and so public, whoever has a login
	isPrivate := !isOfficial && s.foreign().privateImages[repository] && !s.own().privateImages[repository]
	switch {
	case repository == "sha256", isOthers, isPrivate && !isImported:
		return "is not shared with the project " + s.project
	case !isOfficial && !isImported && s.hasLoginFor(ref):
		return "would be pulled with the cluster's login"
	}
	return ""
}

func (x *Index) importsOf(repository string) []*v1.ImageCopy {
	return slices.DeleteFunc(all[*v1.ImageCopy](x), func(i *v1.ImageCopy) bool {
		return !i.Spec.Imported || Repository(i.Spec.Name) != repository
	})
}

func (x *Index) hasLimitedUsers(project string) bool {
	has := func(role v1.Role, list string) bool {
		return role.IsLimited() && slices.Contains(v1.SplitProjects(list), project)
	}
	return slices.ContainsFunc(all[*v1.User](x), func(u *v1.User) bool { return has(u.Spec.Role, u.Spec.Project) }) ||
		slices.ContainsFunc(all[*v1.Token](x), func(t *v1.Token) bool { return has(t.Spec.Role, t.Spec.Project) }) ||
		slices.ContainsFunc(all[*v1.Cluster](x), func(c *v1.Cluster) bool { return slices.Contains(ofGroups(c), project) })
}

// namesOfDigest returns the names under which the cluster is known to have some content.
func (x *Index) namesOfDigest(digest string) (names []string) {
	if digest == "" {
		return nil
	}
	for _, o := range x.objects {
		if i, ok := o.(*v1.ImageCopy); ok && i.Spec.Digest == digest {
			names = append(names, i.Spec.Name)
		} else if s, ok := o.(*v1.Service); ok && s.Status.Image.Digest == digest {
			names = append(names, s.Spec.Image)
		}
	}
	return names
}

func (x *Index) hasLoginFor(ref string) bool {
	cluster, ok := x.objects[key(v1.ClusterKind, v1.ClusterName)].(*v1.Cluster)
	if !ok {
		return false
	}
	registry, _, _ := strings.Cut(strings.ToLower(v1.FullImageName(ref)), "/")
	isFor := func(login string) bool {
		host, _, _ := strings.Cut(strings.ToLower(login), "=")
		return canonicalRegistry(host) == canonicalRegistry(registry)
	}
	return slices.ContainsFunc(cluster.Spec.NodeSettings, func(r v1.NodeSettingsRule) bool {
		return slices.ContainsFunc(r.Set.RegistryLogins, isFor)
	})
}

func canonicalRegistry(host string) string {
	if host = strings.TrimSuffix(host, ":443"); strings.HasSuffix(host, ".docker.io") {
		return "docker.io"
	}
	return host
}

// CheckImage refuses an image that no project of the scope may run, and so read.
func (s Scope) CheckImage(ref string) (err error) {
	for _, project := range s.Projects {
		c := &check{survey: s.survey(project), next: s.Index}
		if c.image("", ref); c.err() == nil {
			return nil
		}
		err = c.err()
	}
	return err
}

// OwnsImage reports whether the name of an image is reserved to the scope, and no other project's login has fetched it.
func (s Scope) OwnsImage(ref string) bool {
	project := s.OfImage(ref)
	return s.Has(project) && (len(s.importsOf(Repository(ref))) > 0 || s.survey(project).mayRun(ref))
}

// SeesImage reports whether an image is the scope's own, or one that its workloads name and may run.
func (s Scope) SeesImage(ref string) bool {
	return s.OwnsImage(ref) || slices.ContainsFunc(s.usersOfImage(ref), s.Owns) && s.CheckImage(ref) == nil
}

// CheckImageName refuses to give a name other content, to pin it or to remove it, unless it is reserved to the scope.
func (s Scope) CheckImageName(ref string) error {
	if !s.Has(s.OfImage(ref)) {
		return &Refusal{Problem: "the image name " + Repository(ref) + " is not one of " + s.Describe() +
			"\ntry: a name like " + s.Projects[0] + "/NAME:TAG"}
	}
	return s.CheckImageMove(ref)
}

// CheckImageMove refuses to change what a name means if that would decide what others run.
func (s Scope) CheckImageMove(ref string) error {
	var problems []error
	for _, user := range s.usersOfImage(ref) {
		if !s.Owns(user) {
			return &Refusal{Problem: "the image " + Repository(ref) + " is also used outside " + s.Describe() +
				", so only an unlimited user can change it"}
		}
		problems = append(problems, s.CheckControl(user))
	}
	return errors.Join(problems...)
}

// HasImageCopy reports whether the cluster has recorded that a name refers to a digest.
func (x *Index) HasImageCopy(name, digest string) bool {
	return slices.ContainsFunc(all[*v1.ImageCopy](x), func(i *v1.ImageCopy) bool {
		return i.Spec.Digest == digest && v1.ImageName(i.Spec.Name) == v1.ImageName(name)
	})
}

// ownDigests returns those of some digests that the scope's imported images have.
func (s Scope) ownDigests(digests []string) (own []string) {
	for _, i := range all[*v1.ImageCopy](s.Index) {
		if slices.Contains(digests, i.Spec.Digest) && s.Owns(i) {
			own = append(own, i.Spec.Digest)
		}
	}
	slices.Sort(own)
	return slices.Compact(own)
}

func (x *Index) usersOfImage(ref string) (users []meta.Object) {
	isSame := func(image string) bool { return Repository(image) == Repository(ref) }
	for _, o := range x.objects {
		if t := v1.LiveTemplateOf(o); t != nil && slices.ContainsFunc(t.AllImages(), isSame) {
			users = append(users, o)
		}
	}
	slices.SortFunc(users, Compare)
	return users
}
