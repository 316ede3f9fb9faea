package v1

import (
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// DockerGrant lets a service read its project's tasks through a Docker socket. A service in no project needs
// allProjects.
type DockerGrant struct {
	// Service is the name of the service.
	Service string `json:"service"`
	// AllProjects shows all tasks. It is refused to a service that users who are limited to projects can change.
	AllProjects bool `json:"allProjects,omitempty"`
}

// DockerGrantOf returns the entry of a service in spec.dockerAccess, or nil.
func (s *ClusterSpec) DockerGrantOf(service string) *DockerGrant {
	if i := slices.IndexFunc(s.DockerAccess, func(g DockerGrant) bool { return g.Service == service }); i >= 0 {
		return &s.DockerAccess[i]
	}
	return nil
}

func (s *ClusterSpec) checkDockerAccess(p *meta.Problems, at string) {
	for i := range s.DockerAccess {
		g, here := &s.DockerAccess[i], at+index(i)+".service"
		if why := meta.CheckName(g.Service); why != "" {
			p.Add(here, "%s", why)
		} else if s.DockerGrantOf(g.Service) != g {
			p.Add(here, "%s is listed twice", g.Service)
		}
	}
}

func (t *TaskTemplate) checkDockerSocket(p *meta.Problems, at string) {
	target := path.Clean(t.DockerSocket)
	isInTheWay := func(m Mount) bool { return strings.HasPrefix(m.Target()+"/", target+"/") }
	isTaken := slices.ContainsFunc(t.Mounts, isInTheWay) || t.APISocket && nested(target, path.Dir(APISocketPath))
	switch {
	case t.DockerSocket == "":
	case !socketPathForm().MatchString(t.DockerSocket):
		p.Add(at, "%q is not the absolute path of a socket, like /var/run/docker.sock; it may have 107 bytes", t.DockerSocket)
	case isReserved(target):
		p.Add(at, "%s cannot be mounted over; choose another path", target)
	case isTaken:
		p.Add(at, "%s is taken by another mount; choose another path", target)
	}
}

var socketPathForm = meta.Pattern(`^/[^\x00]{0,105}[^\x00/]$`)

// checkDockerGranted refuses a service whose socket would deny every request.
func checkDockerGranted(s *Service, get func(meta.Key) meta.Object, p *meta.Problems) {
	if s.Spec.DockerSocket == "" {
		return
	}
	c, ok := get(meta.Key{Kind: "Cluster", Name: ClusterName}).(*Cluster)
	var grant *DockerGrant
	if ok {
		grant = c.Spec.DockerGrantOf(s.Metadata.Name)
	}
	switch {
	case !namesProject(s) && (grant == nil || !grant.AllProjects):
		p.Add("spec.dockerSocket", showsAllProjects, s.Metadata.Name)
	case grant == nil:
		p.Add("spec.dockerSocket", "shows the tasks and logs of the service's project, or with :all after its name those of "+
			"all projects; an administrator can grant that: warrenctl cluster set docker-socket=%s", s.Metadata.Name)
	}
}

const showsAllProjects = "service/%s is in no project, so its socket shows the tasks and logs of all; put it in one with " +
	"the annotation " + AnnotationProject + ", or have an administrator run: warrenctl cluster set docker-socket=%[1]s:all"

// checkNarrowedGrants refuses a new grant for one project to a service that is in none.
func checkNarrowedGrants(old, o meta.Object, get func(meta.Key) meta.Object, p *meta.Problems) {
	was, _ := old.(*Cluster)
	for i, grant := range o.(*Cluster).Spec.DockerAccess {
		if grant.AllProjects || was != nil && slices.Contains(was.Spec.DockerAccess, grant) {
			continue
		}
		if s, ok := get(meta.Key{Kind: "Service", Name: grant.Service}).(*Service); ok && s.Spec.DockerSocket != "" && !namesProject(s) {
			p.Add("spec.dockerAccess"+index(i), showsAllProjects, grant.Service)
		}
	}
}

// namesProject reports whether a service has its project on record, or has the origin from which it gets that record.
func namesProject(s *Service) bool {
	annotations := s.Metadata.Annotations
	namespace, _, _ := strings.Cut(annotations[AnnotationKubernetes], "/")
	return annotations[AnnotationProject] != "" || annotations[AnnotationCompose] != "" || s.Metadata.Labels[SetLabel] != "" ||
		namespace != "" && namespace != "default"
}
