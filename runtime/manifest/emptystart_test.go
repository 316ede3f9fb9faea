package manifest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/composename"
	"warren.io/warren/runtime/policy/provenance"
	"warren.io/warren/runtime/store/memstore"
)

func volumeOfShop(name string, change ...func(*v1.Volume)) *v1.Volume {
	v := meta.New[v1.Volume](name)
	v.Metadata.Labels = map[string]string{manifest.SetLabel: "shop"}
	v.SetDefaults()
	for _, f := range change {
		f(v)
	}
	return v
}

func TestNoEmptyVolumeInPlaceOfData(t *testing.T) {
	type objects = []meta.Object
	at := func(path, volume string) v1.Mount { return v1.Mount{Path: path, Volume: volume} }
	service := func(name string, m v1.Mount) *v1.Service { return composeService("shop", name, "db:1", m) }
	native := func(name string, m v1.Mount) *v1.Service {
		s := service(name, m)
		s.Metadata.Annotations = nil
		return s
	}
	written := func(v *v1.Volume) {
		v.Status.Made = true
		v.Metadata.Annotate(provenance.WrittenBy, provenance.Writers{{Service: "shop-db", Image: "db:1"}}.String())
	}
	old, empty := volumeOfShop("old", written), volumeOfShop("new")
	ofImage := volumeOfShop("of-image", func(v *v1.Volume) {
		v.Status.Made, v.Metadata.Labels = true, nil
		v.Metadata.Annotations = map[string]string{v1.AnnotationImageVolumeOf: "shop-db", v1.AnnotationImageVolumePath: "/srv/data"}
	})
	unreadable := volumeOfShop("new", func(v *v1.Volume) { v.Metadata.Annotate(manifest.AnnotationUnreadable, "data") })
	onImage := native("db", v1.Mount{Path: "/tmp", Tmpfs: &v1.Tmpfs{}})
	onImage.Status.ImageVolumes = []string{"/srv/data"}
	onHost := service("db", v1.Mount{Path: "/data", HostPath: "/srv/db"})
	onHost.Status.Nodes = []string{"n1"}
	keeper := meta.New[v1.Node]("n1")
	keeper.Status.Kept = []v1.KeptData{{ID: "new-7"}}
	running, renamed := objects{old, service("db", at("/data", "old"))}, objects{empty, service("db", at("/data", "new"))}
	runningNative, second := objects{old, native("db", at("/data", "old"))}, objects{empty, native("pg", at("/data", "new"))}
	created := volumeOfShop("new", func(v *v1.Volume) { v.Metadata.Labels = nil })
	uploaded := objects{service("db", v1.Mount{Path: "/data", Config: "files"})}
	anonymous := func(path string) *v1.Volume {
		return volumeOfShop("old", written, func(v *v1.Volume) { v.Metadata.Annotate(composename.AnnotationSource, "db:"+path) })
	}
	withCache := service("db", at("/cache", "new"))
	withCache.Metadata.Annotate(v1.AnnotationAnonymousVolumes, "new")
	const copies = "warrenctl volume export old | warrenctl volume import new -"

	for name, c := range map[string]struct {
		there, files objects
		options      manifest.Options
		want         string // in the refusal
	}{
		"renamed":                {there: running, files: renamed, want: copies},
		"renamed, native":        {there: runningNative, files: objects{empty, native("db", at("/data", "new"))}, want: copies},
		"renamed, orphans go":    {there: running, files: renamed, options: manifest.Options{Prune: true}, want: "create volume new"},
		"renamed while down":     {there: objects{old}, files: renamed, want: copies},
		"named while down":       {there: objects{anonymous("/data")}, files: renamed, want: copies},
		"with its service":       {there: running, files: objects{empty, service("pg", at("/data", "new"))}, want: copies},
		"with a pruned service":  {there: runningNative, files: second, options: manifest.Options{Prune: true}, want: copies},
		"in place of the image":  {there: objects{ofImage, onImage}, files: objects{empty, native("db", at("/srv/data", "new"))}, want: "export of-image"},
		"above that of an image": {there: objects{ofImage, onImage}, files: objects{empty, native("db", at("/srv", "new"))}, want: "-C new/data"},
		"image's, while deleted": {there: objects{ofImage}, files: objects{empty, native("db", at("/srv/data", "new"))}, want: "export of-image"},
		"for a host path":        {there: objects{onHost}, files: renamed, want: "volume import new /srv/db --node n1"},
		"unreadable":             {files: objects{unreadable, renamed[1]}, want: "sudo warrenctl volume import new data"},
		"of an earlier apply":    {there: append(slices.Clone(running), empty), files: renamed, want: "delete volume/new --wait && warrenctl create volume new"},
		"of another file":        {there: append(slices.Clone(running), empty), files: renamed[1:], want: copies},
		"uploaded files":         {there: running, files: uploaded, want: "gets config/files at /data, and leaves the data in volume old behind"},

		"created beforehand":   {there: append(slices.Clone(running), created), files: renamed},
		"another with data":    {there: append(slices.Clone(running), volumeOfShop("new", written)), files: renamed},
		"files for a reader":   {there: objects{old, service("db", v1.Mount{Path: "/data", Volume: "old", ReadOnly: true})}, files: uploaded},
		"files once deleted":   {there: objects{old}, files: uploaded},
		"no data yet":          {there: objects{volumeOfShop("old"), running[1]}, files: renamed},
		"another path":         {there: running, files: objects{empty, service("db", at("/media", "new"))}},
		"one more while down":  {there: objects{old}, files: objects{old, empty, renamed[1]}},
		"anonymous, elsewhere": {there: objects{anonymous("/cache")}, files: renamed},
		"a cache while down":   {there: objects{old}, files: objects{empty, withCache}},
		"a second file":        {there: runningNative, files: second},
		"a second project":     {there: running, files: objects{empty, composeService("test", "db", "db:1", at("/data", "new"))}, options: manifest.Options{Set: "test"}},
		"unreadable, imported": {there: objects{empty}, files: objects{unreadable, renamed[1]}},
		"unreadable, kept":     {there: objects{keeper}, files: objects{unreadable, renamed[1]}},
		"another profile": {there: running, files: objects{empty, service("pg", at("/data", "new"))},
			options: manifest.Options{Keeps: func(meta.Key) bool { return true }}},
	} {
		t.Run(name, func(t *testing.T) {
			if c.options.Guard = manifest.GuardNone; c.options.Set == "" {
				c.options.Set = "shop"
			}
			plan, err := manifest.Compare(t.Context(), memstore.New(c.there...), c.files, c.options)
			if c.want != "" {
				if !errors.Is(err, manifest.ErrStartsEmpty) || !strings.Contains(err.Error(), c.want) {
					t.Fatalf("error = %v, want a refusal with %q", err, c.want)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, step := range plan.Steps {
				if step.To.Meta().Annotations[manifest.AnnotationUnreadable] != "" {
					t.Errorf("%s would be stored as unreadable", step.Key)
				}
			}
		})
	}
}

func TestNoVolumeInPlaceOfUploads(t *testing.T) {
	type objects = []meta.Object
	service := func(name string, mounts ...v1.Mount) *v1.Service { return composeService("shop", name, "a", mounts...) }
	upload, www := v1.Mount{Path: "/etc/certs", Config: "certs", Writable: true}, v1.Mount{Path: "/www", Volume: "www"}
	shared := v1.Mount{Path: "/etc/certs", Volume: "certs", Seed: v1.VolumeSeed{Secret: "certs", Key: "files"}}
	writer, reader := service("certbot", upload, www), service("nginx", v1.Mount{Path: "/etc/nginx/certs", Config: "certs"})
	files := objects{volumeOfShop("certs"), volumeOfShop("www"), service("certbot", shared, www)}

	task, home := meta.New[v1.Task]("shop-certbot-1-1"), meta.New[v1.Node]("n1")
	task.Spec.Service, task.Status.ChangedFiles, home.Status.Homes = "shop-certbot", true, []string{"shop-certbot/1"}
	made := func(v *v1.Volume) { v.Status.Made = true }
	imported := func(v *v1.Volume) { v.Status.Made, v.Metadata.Labels = true, nil }
	for name, c := range map[string]struct {
		there             objects
		byApply, bySource bool // is refused
	}{
		"changed by its task":    {objects{writer, task}, true, true},
		"changed on its node":    {objects{writer, home}, true, true},
		"shared and unchanged":   {objects{writer, reader}, false, false},
		"deleted, with changes":  {objects{home}, true, false},
		"deleted, with a volume": {objects{volumeOfShop("www", made)}, true, false},
		"changes were imported":  {objects{writer, reader, task, volumeOfShop("certs", imported)}, false, false},
		"alone and unchanged":    {objects{writer}, false, false},
		"new, after an import":   {objects{volumeOfShop("www", imported)}, false, false},
		"deleted after sharing":  {objects{home, volumeOfShop("www", made), volumeOfShop("certs", made)}, false, false},
	} {
		site, o := memstore.New(c.there...), manifest.Options{Set: "shop"}
		_, err := manifest.Compare(t.Context(), site, files, o)
		if (err != nil) != c.byApply || err != nil && !strings.Contains(err.Error(), "Moving changes to a volume") {
			t.Errorf("%s: apply: %v", name, err)
		}
		if found, err := manifest.FindAbandoned(t.Context(), site, files, o); err != nil || (len(found) > 0) != c.bySource {
			t.Errorf("%s: a source finds %v, %v", name, found, err)
		}
	}
}
