package v1

import (
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
)

// APISocketPath is where a task with spec.apiSocket reaches the API. It is also the default of warrenctl.
const APISocketPath = "/run/warren/warren.sock"

// APIGrant lets a service use the API.
type APIGrant struct {
	// Service is the name of the service.
	Service string `json:"service"`
	// Read lists the kinds that it may read.
	Read []string `json:"read,omitempty"`
	// Write lists the kinds that it may also change and delete.
	Write []string `json:"write,omitempty"`
}

// APIGrantOf returns the entry of a service in spec.apiAccess, or nil.
func (s *ClusterSpec) APIGrantOf(service string) *APIGrant {
	for i := range s.APIAccess {
		if s.APIAccess[i].Service == service {
			return &s.APIAccess[i]
		}
	}
	return nil
}

// A grant stays within the rights of an operator. Package access enforces that; these lists only report it early.
var (
	unreadableKinds = strings.Fields("Authority SetRevision Token User")
	// Trial is missing because its rollback writes other kinds.
	writableKinds = strings.Fields("Certificate Config CronJob Ingress Job Node Secret Service Task Volume VolumeOperation")
)

var grantedKindForm = meta.Pattern(`^[A-Z][A-Za-z0-9]{0,62}$`)

func (s *ClusterSpec) checkAPIAccess(p *meta.Problems, at string) {
	for i := range s.APIAccess {
		g, here := &s.APIAccess[i], at+index(i)
		if why := meta.CheckName(g.Service); why != "" {
			p.Add(here+".service", "%s", why)
		} else if s.APIGrantOf(g.Service) != g {
			p.Add(here+".service", "%s is listed twice", g.Service)
		}
		if len(g.Read)+len(g.Write) == 0 {
			p.Add(here, "grants nothing; list kinds in read or write")
		}
		for j, kind := range g.Read {
			if checkGrantedKind(p, here+".read"+index(j), kind) && slices.Contains(unreadableKinds, kind) {
				p.Add(here+".read"+index(j), "only administrators may read the kind %s", kind)
			}
		}
		for j, kind := range g.Write {
			if checkGrantedKind(p, here+".write"+index(j), kind) && !slices.Contains(writableKinds, kind) {
				p.Add(here+".write"+index(j), "services may not write the kind %s; use custom kinds or %s",
					kind, strings.Join(writableKinds, ", "))
			}
		}
	}
}

// checkGrantedKind reports whether a kind is built in. Any other may be a custom kind that is declared later.
func checkGrantedKind(p *meta.Problems, at, kind string) (isBuiltIn bool) {
	known, _ := Kinds.Find(kind)
	switch {
	case kind == "CustomResource":
		p.Add(at, "name each custom kind, such as Camera")
	case known != nil && known.Name != kind:
		p.Add(at, "%q is not a kind; write %s", kind, known.Name)
	case !grantedKindForm().MatchString(kind):
		p.Add(at, "%q is not a kind; write it as in a manifest, such as Service", kind)
	default:
		return known != nil
	}
	return false
}

func (t *TaskTemplate) checkAPISocket(p *meta.Problems, at string) {
	if !t.APISocket {
		return
	}
	for i := range t.Mounts {
		if target := t.Mounts[i].Target(); strings.HasPrefix(target+"/", path.Dir(APISocketPath)+"/") {
			p.Add(at+".mounts"+index(i)+".path", "%s is taken by apiSocket; choose another path", target)
		}
	}
}

// checkAPIGranted refuses a service whose socket would deny every call.
func checkAPIGranted(s *Service, get func(meta.Key) meta.Object, p *meta.Problems) {
	if !s.Spec.APISocket {
		return
	}
	c, ok := get(meta.Key{Kind: "Cluster", Name: ClusterName}).(*Cluster)
	if !ok || c.Spec.APIGrantOf(s.Metadata.Name) == nil {
		p.Add("spec.apiSocket", "needs access to the API, which an administrator can grant: "+
			"warrenctl cluster set api-read=%s:KIND, or api-write", s.Metadata.Name)
	}
}
