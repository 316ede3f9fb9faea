package sets

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/control"
)

// imagesOf returns what the first task of a workload would be told about each of its images, as orders without an ID.
func imagesOf(tx *control.Tx, o meta.Object) (all []v1.ImageOrder) {
	t := v1.TemplateOf(o)
	for _, c := range slices.Concat([]v1.Container{{Image: t.Image}}, t.InitContainers, t.Sidecars) {
		if c.Image == "" {
			continue
		}
		order := v1.ImageOrder{Image: c.Image, Digest: v1.ImageDigest(c.Image), PullPolicy: v1.PullPolicyOf(o.Meta(), c.Name)}
		if c.Image == t.Image {
			order.Platform = t.Platform
		}
		if _, ok := control.Get[v1.Secret](tx, t.ImageCredentials); ok {
			order.Credentials = t.ImageCredentials
		}
		switch record, ok := control.Get[v1.ImageCopy](tx, v1.ImageCopyKey(v1.FullImageName(c.Image)).Name); {
		case order.Digest != "":
		case ok && record.Spec.Imported:
			order.Digest = record.Spec.Digest
		case ok && record.Spec.Pulled:
			order.LastDigest = record.Spec.Digest
		case o.Key().Kind == v1.ServiceKind.Name:
			order.LastDigest = runningDigest(tx, o.Key().Name, c.Image)
		}
		all = append(all, order)
	}
	return all
}

// runningDigest returns what a tag means for the tasks of a service, or "".
func runningDigest(tx *control.Tx, service, image string) string {
	for _, t := range control.Where[v1.Task](tx, v1.ByService, service) {
		for _, tag := range t.Spec.Tags() {
			if digest := v1.TaskDigest(t, tag); tag.Image == image && digest != "" {
				return digest
			}
		}
	}
	return ""
}
