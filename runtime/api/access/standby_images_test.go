package access

import (
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestOnlyTheStandbyGetsItsImages(t *testing.T) {
	v := meta.New[v1.Volume]("db")
	v.Status.Standby = v1.VolumeStandbyStatus{Node: "n2", Images: []string{"db:1@sha256:aa", "tool"}}
	all := []meta.Object{v}
	for image, want := range map[string]bool{
		"sha256:aa": true, "docker.io/library/tool:latest": true, "sha256:bb": false, "tool:2": false, "": false,
	} {
		if got := standbyNeedsImage(all, "n2", image); got != want {
			t.Errorf("the standby may fetch %q: %v, want %v", image, got, want)
		}
		if standbyNeedsImage(all, "n3", image) {
			t.Errorf("another node may fetch %q", image)
		}
	}
}
