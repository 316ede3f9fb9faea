package imagecopies

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/go-logr/logr"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host"
	"warren.io/warren/runtime/host/fake"
	"warren.io/warren/runtime/store"
	"warren.io/warren/runtime/store/memstore"
)

// disk has the images of a manager.
type disk struct {
	host.Images
	all []host.Image
}

func (d *disk) ListImages(context.Context) ([]host.Image, error) { return slices.Clone(d.all), nil }

func (d *disk) RemoveImage(_ context.Context, name string) error {
	d.all = slices.DeleteFunc(d.all, func(i host.Image) bool { return i.Name == name })
	return nil
}

// repositories has the managers m1 and m2, which get each image at once.
type repositories struct {
	*Repositories
	host.ImageRegistry
	t     *testing.T
	store store.Store
	disks map[string]*disk
	inSet []meta.Object
}

func newRepositories(t *testing.T, keep int) *repositories {
	r := &repositories{ImageRegistry: fake.NewRegistry(), t: t, store: memstore.New(), disks: map[string]*disk{"m1": {}, "m2": {}}}
	r.Repositories = &Repositories{
		Records: &Records{Store: func() store.Store { return r.store }, Node: func() string { return "m1" }, Log: logr.Discard()},
		Images: func(_ context.Context, node string) (host.Images, error) {
			if d := r.disks[node]; d != nil {
				return d, nil
			}
			return nil, store.ErrUnavailable
		},
		SetObjects: func(context.Context, *v1.Set) ([]meta.Object, error) {
			if r.inSet == nil {
				return nil, errors.New("locked")
			}
			return r.inSet, nil
		},
		OnEvent: func(host.Event) {}, Release: r.ReleaseImage,
	}
	cluster := meta.New[v1.Cluster](v1.ClusterName)
	if keep > 0 {
		cluster.Spec.KeepImageVersions = &keep
	}
	r.create(cluster)
	for name := range r.disks {
		n := meta.New[v1.Node](name)
		n.Status.Role, n.Status.State, n.Status.Version = v1.RoleManager, v1.NodeReady, meta.Release
		r.create(n)
	}
	return r
}

func (r *repositories) create(o meta.Object) {
	r.t.Helper()
	if _, err := r.store.Commit(r.t.Context(), store.CreateOp(o)); err != nil {
		r.t.Fatal(err)
	}
}

// PutManifest implements host.ImageRegistry. The digest is the data.
func (r *repositories) PutManifest(_ context.Context, m host.PushedManifest) (named []host.Image, _ error) {
	names := []string{v1.FullImageName(m.Repository + ":" + m.Tag)}
	if m.Server != "" {
		names = append(names, m.Server+"/"+m.Repository+":"+m.Tag)
	}
	for _, name := range names {
		named = append(named, host.Image{Name: name, Digest: string(m.Data), Size: 1})
		for _, d := range r.disks {
			_ = d.RemoveImage(r.t.Context(), name)
			d.all = append(d.all, named[len(named)-1])
		}
	}
	return named, nil
}

// push pushes images like web:1, whose digest is sha256:1, or web:latest=1.
func (r *repositories) push(images ...string) {
	r.t.Helper()
	for _, image := range images {
		repository, tag, _ := strings.Cut(image, ":")
		tag, content, other := strings.Cut(tag, "=")
		if !other {
			content = tag
		}
		m := host.PushedManifest{Repository: repository, Tag: tag, Server: "192.0.2.1:7070", Data: []byte("sha256:" + content)}
		if _, err := r.Registry(r).PutManifest(r.t.Context(), m); err != nil {
			r.t.Fatal(err)
		}
	}
}

// check compares the records and the images of the managers, under both names, with a sorted list.
func (r *repositories) check(want string) {
	r.t.Helper()
	records, _, err := store.ListOf[*v1.ImageCopy](r.t.Context(), r.store, v1.ImageCopyKind.Name)
	if err != nil {
		r.t.Fatal(err)
	}
	places := map[string][]host.Image{"the store": recordedImages(records)}
	for name, d := range r.disks {
		places[name] = d.all
	}
	for place, all := range places {
		var short, long []string
		for _, i := range all {
			if name, ok := strings.CutPrefix(i.Name, "192.0.2.1:7070/"); ok {
				long = append(long, name)
			} else {
				short = append(short, v1.ImageName(i.Name))
			}
		}
		slices.Sort(long)
		if slices.Sort(short); strings.Join(short, " ") != want || !slices.Equal(short, long) {
			r.t.Errorf("%s has %q, and with its address %q; want %s", place, short, long, want)
		}
	}
}

func serviceOf(image string) *v1.Service {
	s := meta.New[v1.Service]("web")
	s.Spec.Image = image
	return s
}

// deploy creates a service that runs an image.
func (r *repositories) deploy(image string) {
	r.t.Helper()
	s := serviceOf(image)
	s.Metadata.Name = strings.ReplaceAll(image, ":", "-")
	r.create(s)
}

func TestVersionsStayUntilALaterOneIsInUse(t *testing.T) {
	r := newRepositories(t, 1)
	r.push("web:1", "web:2", "web:3")
	r.check("web:1 web:2 web:3")
	r.deploy("web:2")
	r.push("web:4")
	r.check("web:2 web:3 web:4")
}

func TestLastVersionsStay(t *testing.T) {
	r := newRepositories(t, 2)
	r.deploy("web:latest")
	r.push("db:0", "web:1", "web:2", "web:latest=2")
	r.check("db:0 web:1 web:2 web:latest")
	r.push("web:3")
	r.check("db:0 web:2 web:3 web:latest")
	r.push("web:2", "web:4") // what is pushed again is new
	r.check("db:0 web:2 web:4 web:latest")
}

// Neither a pin nor a pull, which may give an image its second name, makes a version new.
func TestOnlyPushesOrderVersions(t *testing.T) {
	r := newRepositories(t, 3)
	r.deploy("web:4")
	r.push("web:1", "web:2", "web:3")
	for _, pinned := range []bool{true, false} {
		r.Records.Pinned(t.Context(), []host.Image{{Name: "docker.io/library/web:1", Pinned: pinned}})
	}
	pull := func(tag string) {
		m := host.PushedManifest{Repository: "192.0.2.1:7070/web", AliasOf: "web", Tag: tag, Data: []byte("sha256:" + tag)}
		if _, err := r.Registry(r).PutManifest(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	pull("1")
	imported, _ := r.PutManifest(t.Context(), host.PushedManifest{Repository: "web", Tag: "0", Data: []byte("sha256:0")})
	r.Records.Imported(t.Context(), imported)
	pull("0")
	r.check("web:0 web:1 web:2 web:3")
	r.push("web:4")
	r.check("web:0 web:2 web:3 web:4")
}

// An upgraded cluster keeps all versions. Once it has the setting, what was imported, or has no record of its push, still stays.
func TestUpgradeDeletesNothing(t *testing.T) {
	r := newRepositories(t, 0)
	r.deploy("web:3")
	r.push("web:1", "web:2", "web:3")
	r.check("web:1 web:2 web:3")

	r = newRepositories(t, 1)
	r.deploy("web:3")
	r.push("web:1")
	r.Records.Imported(t.Context(), r.disks["m1"].all)
	r.push("web:2", "web:3")
	r.check("web:1 web:3")
}

func TestNeededVersionsStay(t *testing.T) {
	for who, need := range map[string]func(*repositories){
		"Service/web": func(r *repositories) { r.create(serviceOf("192.0.2.1:7070/web:1")) },
		"Service/sidecar": func(r *repositories) {
			s := meta.New[v1.Service]("sidecar")
			s.Spec.Sidecars = []v1.Container{{Name: "side", Image: "docker.io/library/web:1"}}
			r.create(s)
		},
		"Job/migrate": func(r *repositories) {
			s, job := serviceOf("other:1"), meta.New[v1.Job]("migrate")
			s.Spec.DependsOn = []v1.Dependency{{Job: "migrate"}}
			job.Spec.Image, job.Status.Conditions = "web:1", meta.Conditions{{Type: v1.ConditionComplete, Status: meta.True}}
			r.create(s)
			r.create(job)
		},
		"Revision/old": func(r *repositories) {
			v := meta.New[v1.Revision]("old")
			v.Spec.Template.Image, v.Status.Image.Digest = "web:latest", "sha256:1"
			r.create(v)
		},
		"Task/web-1": func(r *repositories) {
			task := meta.New[v1.Task]("web-1")
			task.Spec.Image = "other@sha256:1"
			r.create(task)
		},
		"Set/shop": func(r *repositories) {
			r.inSet = []meta.Object{serviceOf("web:1")}
			r.create(meta.New[v1.Set]("shop"))
		},
		"Trial/change": func(r *repositories) {
			trial := meta.New[v1.Trial]("change")
			if err := trial.Spec.SetChanges([]v1.TrialChange{{Was: serviceOf("web:1")}}); err != nil {
				r.t.Fatal(err)
			}
			r.create(trial)
		},
		"the pin of web:1": func(r *repositories) {
			r.Records.Pinned(r.t.Context(), []host.Image{{Name: "docker.io/library/web:1", Pinned: true}})
		},
	} {
		t.Run(who, func(t *testing.T) {
			r := newRepositories(t, 1)
			r.push("web:1")
			need(r)
			r.deploy("web:3")
			r.push("web:2", "web:3")
			for _, reference := range []string{"1", "sha256:1"} {
				if err := r.Delete(t.Context(), "web", reference); !errors.Is(err, host.ErrImageNeeded) || !strings.Contains(err.Error(), who) {
					t.Errorf("delete %s: %v", reference, err)
				}
			}
			r.check("web:1 web:3")
		})
	}
}

func TestTagStaysWhileAnEarlierImageOfItRuns(t *testing.T) {
	r, node := newRepositories(t, 1), &remover{}
	r.push("web:1=0")
	r.create(serviceOf("web:1@sha256:0"))
	r.deploy("web:3")
	r.push("web:1", "web:2", "web:3")
	remove := r.Records.Recorded(node).RemoveImage
	for _, err := range []error{r.Delete(t.Context(), "web", "1"), remove(t.Context(), "web:1"), remove(t.Context(), "sha256:1")} {
		if !errors.Is(err, host.ErrImageNeeded) || !strings.Contains(err.Error(), "image tag web@sha256:0 NAME") || node.hasRemoved {
			t.Errorf("removed: %t, %v", node.hasRemoved, err)
		}
	}
	r.check("web:1 web:3")
	r.push("kept:1=0")
	if err := remove(t.Context(), "web:1"); err != nil {
		t.Error(err)
	}
}

func TestUnreadableSetKeepsAll(t *testing.T) {
	r := newRepositories(t, 1)
	r.create(meta.New[v1.Set]("shop"))
	r.deploy("web:2")
	r.push("web:1", "web:2")
	if err := r.Delete(t.Context(), "web", "1"); err == nil {
		t.Error("deleted")
	}
	r.check("web:1 web:2")
}

func TestDelete(t *testing.T) {
	r := newRepositories(t, 0)
	r.push("web:1", "web:2", "web:a=2", "web:b=2", "db:2")
	r.disks["m2"].all = append(r.disks["m2"].all, host.Image{Name: "docker.io/library/web@sha256:2", Digest: "sha256:2"})
	for _, x := range []struct {
		repository, reference string
		err                   error
		left                  string
	}{
		{"web", "a", nil, "db:2 web:1 web:2 web:b"},
		{"web", "a", host.ErrNotFound, "db:2 web:1 web:2 web:b"},
		{"db", "sha256:1", host.ErrNotFound, "db:2 web:1 web:2 web:b"},
		{"library/web", "sha256:2", nil, "db:2 web:1"},
	} {
		if err := r.Delete(t.Context(), x.repository, x.reference); !errors.Is(err, x.err) {
			t.Errorf("%+v: %v", x, err)
		}
		r.check(x.left)
	}
	delete(r.disks, "m2")
	if err := r.Delete(t.Context(), "web", "1"); !strings.Contains(fmt.Sprint(err), "manager m2") {
		t.Errorf("while a manager does not answer: %v", err)
	}
	r.check("db:2 web:1")
}
