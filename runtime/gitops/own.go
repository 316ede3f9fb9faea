package gitops

import (
	"context"
	"fmt"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/git"
)

// checkOwnSource is the last check before the objects of a commit are submitted. It rejects them if a file could not be fetched, or if
// they set the path of their own GitSource to a missing directory: no later commit could repair that.
func (r *Repositories) checkOwnSource(_ context.Context, _ *localCopy, s *v1.GitSource, commit git.Commit, objects []meta.Object) error {
	for _, o := range objects {
		to, ok := o.(*v1.GitSource)
		if !ok || to.Metadata.Name != s.Metadata.Name || to.Spec.URL != s.Spec.URL || to.Spec.Ref != s.Spec.Ref {
			continue
		}
		if err := commit.CheckDir(to.Spec.Path); err != nil {
			return fmt.Errorf("gitsource %s: spec.path: %w", s.Metadata.Name, err)
		}
	}
	return commit.Files.Err()
}
