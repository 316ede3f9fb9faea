package resource

import (
	"context"
	"slices"
	"strconv"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// WarnOrphans names the Compose services of a set that the files of its project no longer have, and the flag that
// deletes them. Services of other profiles are no orphans.
func WarnOrphans(p *ctl.Program, ctx context.Context, s *client.Store, set string, read *loader.Result, flag string) {
	if ignores, _ := strconv.ParseBool(p.Getenv("COMPOSE_IGNORE_ORPHANS")); ignores {
		return
	}
	ofSet := client.Filter{Kinds: []string{v1.ServiceKind.Name}, Labels: v1.SetLabel + "=" + set}
	all, _, _ := s.Filter(ofSet).List(ctx) // the change is made, so this must not fail it
	written := ctl.Collect(read.Objects(), meta.Object.Key)
	var orphans []string
	for _, svc := range Sorted[*v1.Service](v1.ServiceKind, all) {
		isOfCompose := svc.Metadata.Annotations[v1.AnnotationCompose] != "" && svc.Metadata.Deleted.IsZero()
		if isOfCompose && !slices.Contains(written, svc.Key()) && !read.Project.KeepsPruned(svc.Key()) {
			orphans = append(orphans, svc.Metadata.Name)
		}
	}
	if len(orphans) > 0 {
		p.Note("warning: orphans, which are no longer in the files, keep running: %s; to delete them, add %s",
			manifest.Enumerate(orphans), flag)
	}
}
