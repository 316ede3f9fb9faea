package bundles

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestReceiptPromisesOnlyKeptImages(t *testing.T) {
	s, j, c := meta.New[v1.Service]("a"), meta.New[v1.Job]("a"), meta.New[v1.CronJob]("a")
	s.Spec.Image, j.Spec.Image, c.Spec.JobTemplate.Image = "web:1", "migrate:1", "export:1"
	if got := lastingImages([]meta.Object{s, j, c}); !slices.Equal(got, []string{"export:1", "web:1"}) {
		t.Errorf("got %q", got)
	}
}

func TestReceiptListsWhatARollbackReturnsTo(t *testing.T) {
	sum := func(version string) string { return "sha256:" + strings.Repeat(version, 64) }
	var copies []meta.Object
	for _, version := range []string{"1", "3", "4"} { // the tag of version 2 has moved
		c := meta.New[v1.ImageCopy](version)
		c.Spec.Name, c.Spec.Digest = "docker.io/library/web:"+version, sum(version)
		copies = append(copies, c)
	}
	for name, status := range map[string]v1.ServiceStatus{
		"before the update": {Image: v1.ServiceImage{Digest: sum("3")}, PreviousImages: []string{sum("2"), sum("1")}},
		"while it resolves": {PreviousImages: []string{sum("3"), sum("2"), sum("1")}},
		"during the update": {Image: v1.ServiceImage{Digest: sum("4")}, PreviousImages: []string{sum("3"), sum("2")}},
		"after a rollback":  {Image: v1.ServiceImage{Digest: sum("3")}, PreviousImages: []string{sum("4"), sum("2")}},
	} {
		s := meta.New[v1.Service]("web")
		s.Spec.Image, s.Status = "web:4", status
		s.Status.PreviousContainerImages = []string{"proxy:1"}
		want := []string{"docker.io/library/web:3", "proxy:1", "web:4", "web:4@" + sum("2")}
		if got := lastingImages(append([]meta.Object{s}, copies...)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
