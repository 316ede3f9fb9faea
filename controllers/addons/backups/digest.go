package backups

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
	"warren.io/warren/runtime/policy/imagechoice"
)

func digest(parts ...any) string {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return hex.EncodeToString(sum[:8])
}

// digestedKinds are those that users change.
func digestedKinds() []*meta.Kind {
	return slices.DeleteFunc(slices.Clone(v1.Kinds), func(k *meta.Kind) bool {
		return !k.UserWritable() && k != v1.ImageCopyKind && k != v1.SetKind
	})
}

// stateDigest changes when somebody changes the site, and when data gets a place. A recovery needs a state that knows
// all volumes, or their tasks would start empty.
func stateDigest(tx *control.Tx) string {
	var parts []any
	for _, kind := range digestedKinds() {
		tx.Each(kind.Name, func(o meta.Object) {
			m := o.Meta()
			if m.Labels[v1.CronJobLabel] != "" {
				return
			}
			parts = append(parts, m.Name, m.UID, m.Generation)
			if v, ok := o.(*v1.Volume); ok {
				parts = append(parts, v.Status.Node, v.Status.Made)
			}
		})
	}
	return digest(parts...)
}

// imagesDigest identifies the images that no registry has. It is empty if there are none.
func imagesDigest(tx *control.Tx) (sum string) {
	for _, image := range control.List[v1.ImageCopy](tx) {
		if image.Spec.Imported {
			sum = digest(sum, image.Spec.Name, image.Spec.Digest)
		}
	}
	for _, image := range imagechoice.Superseded(imagechoice.CollectImports(tx.Each), nil) {
		sum = digest(sum, image.Name)
	}
	return sum
}
