package imagechoice

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// ErrGone means that an image was built or imported, and that no node has it any more.
var ErrGone = errors.New("no node has that image any more, and no registry is known for it")

// surelyListed is a number of entries up to which a node leaves no image out of its status.
const surelyListed = 100

// CheckRevision returns ErrGone if a revision cannot start for lack of an image. objects has the Nodes and the
// ImageCopies. In doubt it returns nil.
func CheckRevision(r *v1.Revision, objects []meta.Object) error {
	var listed []string
	for _, o := range objects {
		if n, ok := o.(*v1.Node); ok {
			if len(n.Status.Images) > surelyListed {
				return nil
			}
			listed = append(listed, n.Status.Images...)
		}
	}
	if !slices.ContainsFunc(listed, func(image string) bool { return !strings.HasPrefix(image, "sha256:") }) {
		return nil // the members of a project see only the digests that its tags have now
	}
	records := ImportRecords(objects)
	for _, ref := range withDigests(&r.Spec.Template, r.Status.Image) {
		digest := v1.ImageDigest(ref)
		isHere := slices.Contains(listed, digest) || hasDigest(records, digest) // nodes report an import a moment later
		if hasTag(records, ref) && !namesRegistry(ref) && !isHere {
			return fmt.Errorf("revision %d runs %s, but %w", r.Spec.Number, ref, ErrGone)
		}
	}
	return nil
}
