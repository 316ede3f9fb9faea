package imagechoice

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func record(name, digest string) *v1.ImageCopy {
	c := meta.New[v1.ImageCopy](digest)
	c.Spec = v1.ImageCopySpec{Name: v1.FullImageName(name), Digest: digest, Imported: true}
	return c
}

func service(image, runs string) *v1.Service {
	s := meta.New[v1.Service]("web")
	s.Spec.Image, s.Status.Image.Digest = image, runs
	return s
}

func TestSuperseded(t *testing.T) {
	const old, newest = "sha256:old", "sha256:new"
	rolledBack := service("web:1@sha256:rejected", old)
	rolledBack.Status.Rollout = &v1.Rollout{Phase: v1.RolledBack}
	sidecar := service("nginx", "sha256:nginx")
	sidecar.Spec.Sidecars = []v1.Container{{Name: "side", Image: "web:1"}}
	sidecar.Status.Image.Containers = v1.PinnedImages{"web:1@" + old}
	task := meta.New[v1.Task]("web-1-1")
	task.Metadata.Owner, task.Spec.Image = meta.OwnerOf(sidecar), "web:1@"+old
	cron := meta.New[v1.CronJob]("export")
	cron.Spec.JobTemplate.Image = "web:1@" + old
	for name, c := range map[string]struct {
		user  meta.Object
		known []v1.ImageCopySpec
		want  bool
	}{
		"what the tag means":     {user: service("web:1", newest)},
		"not resolved yet":       {user: service("web:1", "")},
		"from a registry":        {user: service("nginx", old)},
		"another tag":            {user: service("web:2", old)},
		"a newer import":         {user: service("web:1", old), want: true},
		"an undo":                {user: service("web:1@"+old, ""), want: true},
		"only a digest":          {user: service("web@"+old, old), want: true},
		"a rollback":             {user: rolledBack, want: true},
		"a sidecar":              {user: sidecar, want: true},
		"a paused update's task": {user: task, want: true},
		"a CronJob":              {user: cron, want: true},
		"a removed tag":          {user: service("web:2", old), known: []v1.ImageCopySpec{{Digest: old}}, want: true},
	} {
		var want []v1.ImageCopySpec
		if c.want {
			want = []v1.ImageCopySpec{{Name: "docker.io/library/web@" + old, Digest: old, Imported: true}}
		}
		if got := Superseded([]meta.Object{record("web:1", newest), c.user, c.user}, c.known); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestOrphan(t *testing.T) {
	const old, newest = "sha256:old", "sha256:new"
	removed := record("web:1", newest)
	for name, c := range map[string]struct {
		objects []meta.Object
		want    string
	}{
		"what the tag means":         {objects: []meta.Object{service("web:1", newest)}},
		"an earlier import":          {[]meta.Object{service("web:1", old)}, "web@" + old},
		"that of another tag":        {objects: []meta.Object{service("web:2", old), record("web:2", "sha256:2")}},
		"one with a name of its own": {objects: []meta.Object{service("web:1", old), record("kept:1", old)}},
		"a digest, and the last tag": {[]meta.Object{service("web@"+old, old)}, "web@" + old},
		"a digest, and another tag":  {objects: []meta.Object{service("web@"+old, old), record("web:2", "sha256:2")}},
	} {
		user, got := Orphan(append(c.objects, removed), func(r *v1.ImageCopy) bool { return r == removed })
		if got != c.want || (user == nil) != (c.want == "") {
			t.Errorf("%s: got %q of %v, want %q", name, got, user, c.want)
		}
	}
}

func TestOrphanWithTheNameOfARegistry(t *testing.T) {
	const tag, old = "registry.example/web:1", "sha256:old"
	removed := &v1.ImageCopy{Spec: v1.ImageCopySpec{Name: tag, Digest: "sha256:new", Imported: true}}
	for image, isBuild := range map[string]bool{tag: false, tag + "@" + old: true} {
		user, _ := Orphan([]meta.Object{service(image, old), removed}, func(*v1.ImageCopy) bool { return true })
		if (user != nil) != isBuild {
			t.Errorf("%s: the removal is refused for %v", image, user)
		}
	}
}
