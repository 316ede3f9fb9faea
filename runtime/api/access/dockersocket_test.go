package access

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// withDockerGrant returns the fleet with a Docker socket for the task on w1, whose service is in a project, or in none.
func withDockerGrant(t *testing.T, project string, allProjects bool) *Authorizer {
	mem := fleet()
	change(t, mem, clusterKey, func(c *v1.Cluster) {
		c.Spec.DockerAccess = []v1.DockerGrant{{Service: "web", AllProjects: allProjects}}
	})
	change(t, mem, grantedService, func(s *v1.Service) { s.Metadata.Annotate(v1.AnnotationProject, project) })
	web, _ := mem.Get(t.Context(), grantedService)
	change(t, mem, grantedTask, func(x *v1.Task) { x.Spec.DockerSocket, x.Metadata.Owner = "/docker.sock", meta.OwnerOf(web) })
	return &Authorizer{Store: mem, OnDenied: func(Caller, error) {}}
}

// dockerRights describes the caller behind the Docker socket of grantedTask, as a node passes it on.
func dockerRights(t *testing.T, a *Authorizer, node string) (rights string) {
	a.AsDockerTask(t.Context(), node, grantedTask.Name, func(ctx context.Context) {
		c := CallerOf(ctx)
		rights = strings.TrimSpace(string(c.Role) + " " + c.Project)
		if err := a.Authorize(ctx, c, rpc.Docker_Connect_FullMethodName); errors.Is(err, store.ErrForbidden) {
			rights = "refused"
		}
	})
	return rights
}

func TestDockerSocketGivesAtMostAViewer(t *testing.T) {
	for _, c := range []struct {
		project, node, want string
		allProjects         bool
	}{
		{"shop", "w1", "project-viewer shop", false},
		{"shop", "w1", "viewer", true},
		{"", "w1", "viewer", false},
		{"shop", "w2", "refused", true},
	} {
		if got := dockerRights(t, withDockerGrant(t, c.project, c.allProjects), c.node); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestDockerGrantOpensNoOtherSocket(t *testing.T) {
	a := withDockerGrant(t, "", true)
	change(t, a.Store, grantedTask, func(x *v1.Task) { x.Spec.APISocket = true })
	for method := range calls {
		if a.Authorize(t.Context(), a.TaskCaller(t.Context(), "w1", grantedTask.Name), method) == nil {
			t.Errorf("the API socket serves %s", method)
		}
	}
	a = withGrant(t, "Service Task", "")
	change(t, a.Store, grantedTask, func(x *v1.Task) { x.Spec.DockerSocket = "/docker.sock" })
	if got := dockerRights(t, a, "w1"); got != "refused" {
		t.Errorf("a grant of the API gives the Docker socket the rights %q", got)
	}
}

func TestDockerConnectionEndsWithItsRights(t *testing.T) {
	setGrants := func(all ...v1.DockerGrant) func(*testing.T, store.Store) {
		return func(t *testing.T, s store.Store) {
			change(t, s, clusterKey, func(c *v1.Cluster) { c.Spec.DockerAccess = all })
		}
	}
	for name, c := range map[string]struct {
		do   func(*testing.T, store.Store)
		want string
	}{
		"revoked":  {setGrants(), "refused"},
		"narrowed": {setGrants(v1.DockerGrant{Service: "web"}), "project-viewer shop"},
		"task ended": {func(t *testing.T, s store.Store) {
			change(t, s, grantedTask, func(x *v1.Task) { x.Status.Phase = v1.TaskFailed })
		}, "refused"},
		"written by a limited user": {func(t *testing.T, s store.Store) {
			change(t, s, grantedService, func(x *v1.Service) { x.Metadata.Annotate(v1.AnnotationLimited, "true") })
		}, "refused"},
		"opened to limited users": {func(t *testing.T, s store.Store) {
			p := meta.New[v1.Project]("shop")
			p.Spec.Grants.Allow = []string{v1.GrantDockerSocket}
			if _, err := s.Commit(t.Context(), overwrite(p)); err != nil {
				t.Fatal(err)
			}
		}, "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			a := withDockerGrant(t, "shop", true)
			a.AsDockerTask(t.Context(), "w1", grantedTask.Name, func(ctx context.Context) {
				c.do(t, a.Store)
				select {
				case <-ctx.Done():
				case <-time.After(time.Minute):
					t.Error("the connection goes on")
				}
			})
			if got := dockerRights(t, a, "w1"); got != c.want {
				t.Errorf("the next connection has the rights %q, want %q", got, c.want)
			}
		})
	}
}

func TestDockerSocketShowsVariablesOnlyAsTheAPIWould(t *testing.T) {
	for _, c := range []struct {
		grant v1.APIGrant
		want  bool
	}{
		{v1.APIGrant{Service: "other", Read: []string{"Task"}}, false},
		{v1.APIGrant{Service: "web", Read: []string{"Node"}}, false},
		{v1.APIGrant{Service: "web", Read: []string{"Task"}}, true},
	} {
		a, got := withDockerGrant(t, "shop", true), !c.want
		change(t, a.Store, clusterKey, func(x *v1.Cluster) { x.Spec.APIAccess = []v1.APIGrant{c.grant} })
		a.AsDockerTask(t.Context(), "w1", grantedTask.Name, func(ctx context.Context) { got = CallerOf(ctx).MaySeeVariables() })
		if got != c.want {
			t.Errorf("with %+v, it sees variables: %v", c.grant, got)
		}
	}
}

func TestDockerSocketWaitsUntilItsNodeIsBack(t *testing.T) {
	a := withDockerGrant(t, "shop", true)
	change(t, a.Store, meta.Key{Kind: v1.NodeKind.Name, Name: "w1"}, func(n *v1.Node) { n.Status.State = v1.NodeDown })
	if got := dockerRights(t, a, "w1"); got != "" {
		t.Errorf("it is served as %q", got)
	}
}
