package images

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/printer"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/host"
)

// listImages prints the images that one node has or is pulling.
func listImages(p *ctl.Program, c *cli.Context, s *client.Store) error {
	here, err := s.Host.ListImages(c.Context)
	if err != nil {
		return err
	}
	items := ctl.Collect(here, func(i host.Image) host.ImageItem { return host.ImageItem{Image: i} })
	for _, u := range FetchPulls(c.Context, s) {
		items = append(items, u.Item())
	}
	if len(items) == 0 {
		p.Note("no images")
	}
	append(printer.Table{imageHead}, imageRows(p, items, false)...).Print(p.Out)
	return nil
}

// FetchPulls returns the running pulls, or nothing on an error, since they are only extra information.
func FetchPulls(ctx context.Context, s *client.Store) []host.Pull {
	all, _ := s.Host.Pulls(ctx)
	return all
}

var imageHead = []string{"NAME", "DIGEST", "SIZE", "PLATFORMS", "PINNED", "STATUS", "AGE"}

// shortDigest is how much of a digest lists show.
const shortDigest = len("sha256:") + 12

func imageRows(p *ctl.Program, items []host.ImageItem, wide bool) (t printer.Table) {
	for _, i := range items {
		digest, status := i.Digest, cmp.Or(i.Status, "Complete")
		if !wide {
			digest = digest[:min(len(digest), shortDigest)]
		}
		if i.Pull != nil {
			status = PullStatus(*i.Pull)
		}
		t = append(t, []string{i.Name, cmp.Or(digest, "-"), v1.Size(meta.Bytes(i.Size)), cmp.Or(strings.Join(i.Platforms, ","), "-"),
			ctl.YesNo(i.Pinned), status, v1.Age(i.Created, p.Now())})
	}
	return t
}

// PullStatus returns the progress of a pull: Pulling 42% 12Mi/30Mi 3Mi/s.
func PullStatus(u host.Pull) string {
	return strings.TrimRight(string(u.Phase)+" "+u.Progress(), " ")
}

// FindPull finds the pull of a task's image, whose name is as in the manifest.
func FindPull(all []host.Pull, image string) (host.Pull, bool) {
	i := slices.IndexFunc(all, func(u host.Pull) bool { return slices.Contains(u.Refs, image) })
	if i < 0 {
		return host.Pull{}, false
	}
	return all[i], true
}

// PullLine returns the progress of the image that a task waits for.
func PullLine(p *ctl.Program, t *v1.Task) string {
	if t.Status.Phase != v1.TaskPreparing {
		return ""
	}
	u, ok := FindPull(p.Pulls, t.Spec.Image)
	if !ok {
		return ""
	}
	return PullStatus(u)
}

func maxWidths(a, b []int) []int {
	for i := range b {
		if i < len(a) {
			b[i] = max(a[i], b[i])
		}
	}
	return b
}
