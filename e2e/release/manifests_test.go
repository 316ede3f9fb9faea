package release

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// The examples of earlier manuals still load, and mean the same: a template with another hash would replace all its tasks.
// An example is only in the folder of the latest release that has shown it. templates.txt has the hashes of that release.
func TestManifestsOfEarlierManuals(t *testing.T) {
	t.Chdir("testdata")
	var got []string
	must(t, fs.WalkDir(os.DirFS("."), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.Contains(path.Dir(file), "/manifests") {
			return err
		}
		docs, err := manifest.Reader{}.Read(file)
		for _, d := range docs {
			if service, ok := d.Object.(*v1.Service); ok {
				got = append(got, file+" "+service.Key().String()+" "+v1.TemplateHash(service))
			}
		}
		return err
	}))
	slices.Sort(got)
	if got, want := strings.Join(got, "\n")+"\n", readFile(t, "templates.txt"); got != want {
		t.Errorf("the templates are\n%swant\n%s", got, want)
	}
}
