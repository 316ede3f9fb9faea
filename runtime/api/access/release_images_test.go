package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestAnOrderEntitlesToItsImage(t *testing.T) {
	for _, c := range []struct {
		ordered, image string
		want           bool
	}{
		{"shop/warren:3", "docker.io/shop/warren:3", true},
		{"shop/warren:3", "shop/warren:4", false},
		{"shop/warren:3", "sha256:aa", false},
		{"shop/warren:3@sha256:aa", "sha256:aa", true},
		{"shop/warren:3@sha256:aa", "sha256:bb", false},
		{"", "", false},
	} {
		n := meta.New[v1.Node]("n1")
		n.Status.UpgradeOrder.Image = c.ordered
		if got := isImageOrdered([]meta.Object{n}, "n1", c.image); got != c.want {
			t.Errorf("an order for %q entitles to %q: %v, want %v", c.ordered, c.image, got, c.want)
		}
		if isImageOrdered([]meta.Object{n}, "n2", c.image) {
			t.Errorf("another node may fetch %q", c.image)
		}
	}
}
