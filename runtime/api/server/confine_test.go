package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/rpc"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/access"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/host/images/deltas"
	"warren.io/warren/runtime/store"
)

// namedLogs has one line for every task, which names it.
type namedLogs struct{}

func (namedLogs) ReadLogs(ctx context.Context, task string, o host.LogOptions, emit func(host.LogLine) error) error {
	err := emit(host.LogLine{Text: "from " + task})
	if err == nil && o.Follow {
		<-ctx.Done()
	}
	return err
}

func serviceOf(project, name string) *v1.Service {
	s := aService(name)
	s.Metadata.Annotate(v1.AnnotationProject, project)
	s.Metadata.Annotate("prometheus.io/scrape", "true")
	s.Metadata.Annotate("prometheus.io/port", "80")
	return s
}

// withTwoProjects returns a cluster with the projects shop and blog, and a user who is limited to shop.
func withTwoProjects(t *testing.T, role v1.Role, registry *fake.Registry) (*cluster, person) {
	t.Helper()
	c := newCluster(t, func(cfg *Config) {
		cfg.Hosts = fake.API{Logs: namedLogs{}, Images: &fakeImages{}, Pulls: noPulls{}, Registry: registry}
		cfg.Health = func(context.Context) []rpc.Check {
			return []rpc.Check{{Name: "manifests", OK: true, Message: "blog.yaml"}}
		}
	})
	for _, project := range []string{"shop", "blog"} {
		s, task := serviceOf(project, project+"-web"), aTask(project+"-web-1-1", "")
		s.Spec.Image, task.Spec.Service = project+"/web:1", project+"-web"
		s.Spec.Networks = []string{project + "-default"}
		if project == "blog" {
			s.Spec.Image = "hello:1"
		}
		commit(t, c.store, put(s), put(task))
	}
	made, err := c.dial(t).Membership.CreateToken(t.Context(),
		rpc.TokenParams{Role: string(role), Project: "shop", User: "sam", TTL: time.Hour, Uses: 1})
	if err != nil {
		t.Fatal(err)
	}
	sam, err := c.tryLogin(t, made.Text, "")
	if err != nil {
		t.Fatal(err)
	}
	return c, sam
}

func (p person) request(t *testing.T, c *cluster, method, path, body string) (int, string) {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: p.keys.TLS(), DisableKeepAlives: true}, Timeout: soon}
	r, err := http.NewRequestWithContext(t.Context(), method, "https://"+c.address+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	got, err := web.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer got.Body.Close()
	text, _ := io.ReadAll(got.Body)
	return got.StatusCode, string(text)
}

func TestRoutesOfALimitedViewer(t *testing.T) {
	c, sam := withTwoProjects(t, v1.RoleProjectViewer, fake.NewRegistry())
	for route, want := range map[string]int{
		"GET /v1/services": 200, "GET /v1/services/shop-web": 200, "GET /v1/services/blog-web": 404,
		"GET /v1/logs/shop-web-1-1": 200, "GET /v1/logs/blog-web-1-1": 404, "GET /v1/services/blog-web/undo": 404,
		"GET /v1/services/blog-web/rollout": 404, "POST /v1/services/shop-web/restart": 403, "POST /v1/services/shop-web/pull": 403,
		"GET /v1/images": 200, "GET /readyz": 200, "GET /metrics/targets": 200,
		"GET /metrics/services/blog-web/1": 404, "GET /metrics": 403, "GET /metrics/nodes/w": 403, "GET /v1/nodes/w/log": 403,
		"GET /v2/_catalog": 200, "POST /v2/shop/web/blobs/uploads/": 403,
	} {
		method, path, _ := strings.Cut(route, " ")
		code, text := sam.request(t, c, method, path, "")
		leaks := strings.Contains(text, "blog") && !strings.Contains(path, "blog") || strings.Contains(text, "hello:1")
		if code != want || leaks || strings.Contains(text, "set-role") {
			t.Errorf("%s = %d %.300s, want %d and nothing of others", route, code, text, want)
		}
	}
	if code, text := sam.request(t, c, "GET", "/v1/openapi.json", ""); code != http.StatusOK {
		t.Errorf("the description of the API = %d %s", code, text)
	}
}

func TestStreamEndsWhenItsServiceLeavesTheProject(t *testing.T) {
	c, sam := withTwoProjects(t, v1.RoleProjectViewer, nil)
	ctx, cancel := context.WithTimeout(t.Context(), soon)
	defer cancel()
	err := sam.Host.ReadLogs(ctx, "shop-web-1-1", host.LogOptions{Follow: true}, func(host.LogLine) error {
		commit(t, c.store, put(serviceOf("blog", "shop-web")))
		return nil
	})
	if !errors.Is(err, store.ErrForbidden) {
		t.Errorf("error = %v, want ErrForbidden", err)
	}
}

func TestRegistryOfALimitedOperator(t *testing.T) {
	sum := func(text string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))) }
	manifest := func(layer string) string { return fmt.Sprintf(`{"config": {"digest": %q}}`, sum(layer)) }
	registry := fake.NewRegistry()
	for _, project := range []string{"shop", "blog"} {
		registry.Blobs[sum(project)], registry.Blobs[sum(manifest(project))] = []byte(project), []byte(manifest(project))
		registry.Tags[project+"/app:1"] = sum(manifest(project))
	}
	c, sam := withTwoProjects(t, v1.RoleProjectOperator, registry)
	for _, x := range []struct {
		method, path, body string
		want               int
	}{
		{"GET", "shop/app/manifests/1", "", 200},
		{"GET", "shop/app/blobs/" + sum("shop"), "", 200},
		{"PUT", "shop/app/manifests/2", manifest("shop"), 201},
		{"DELETE", "shop/app/manifests/2", "", 202},
		{"GET", "blog/app/manifests/1", "", 404},
		{"GET", "blog/app/tags/list", "", 404},
		{"GET", "shop/app/manifests/" + sum(manifest("blog")), "", 404},
		{"HEAD", "shop/app/blobs/" + sum("blog"), "", 404},
		{"POST", "shop/app/blobs/uploads/?mount=" + sum("blog"), "", 202}, // and not 201
		{"POST", "shop/app/blobs/uploads/?digest=" + sum("blog"), "a guess", 400},
		{"PUT", "shop/app/manifests/2", manifest("blog"), 404},
		{"PUT", "shop/app/manifests/2", fmt.Sprintf(`{"manifests": [{"digest": %q}]}`, sum(manifest("blog"))), 404},
		{"PUT", "blog/app/manifests/1", manifest("shop"), 403},
		{"POST", "blog/app/blobs/uploads/", "", 403},
		{"DELETE", "blog/app/manifests/1", "", 403},
		{"POST", "shop/app/blobs/uploads/?digest=" + sum("new"), "new", 201},
		{"PUT", "shop/app/manifests/3", manifest("new"), 201},
	} {
		if code, text := sam.request(t, c, x.method, "/v2/"+x.path, x.body); code != x.want {
			t.Errorf("%s %s = %d %s, want %d", x.method, x.path, code, text, x.want)
		}
	}
	if code, text := c.pushes(t, "GET", "/v2/_catalog", "sam", password(t, sam.keys.TLS())); !strings.Contains(text, `["shop/app"]`) {
		t.Errorf("the catalog with a password = %d %s", code, text)
	}

	ctx := access.Caller{Role: v1.RoleProjectOperator, Project: "shop"}.Context(t.Context())
	images, _ := c.imageRegistry(ctx)
	for base, layer := range map[string]string{"blog": "other", "shop": "blog"} {
		delta := fmt.Sprintf(`{"mediaType": %q, "codec": "tar", "base": %q, "layer": %q, "size": 4}`+"\n", deltas.MediaType, sum(base), sum(layer))
		if err := images.ApplyDelta(ctx, strings.NewReader(delta), sum(layer), 4); !errors.Is(err, host.ErrNotFound) {
			t.Errorf("a delta from %s to %s: error = %v, want ErrNotFound", base, layer, err)
		}
	}
}
