package v1

import (
	"fmt"
	"time"

	"warren.io/warren/apis/meta"
)

// Config holds configuration files for services. Its content is not secret.
type Config = meta.Resource[ConfigSpec, ConfigStatus]

// ConfigSpec is written by users.
type ConfigSpec struct {
	// Data maps file names to their content as text.
	Data map[string]string `json:"data,omitempty" project:"confined"`
	// BinaryData maps file names to their content in base64.
	BinaryData map[string]Blob `json:"binaryData,omitempty" project:"confined"`
	// Files lists files next to the manifest, each as PATH, KEY=PATH or DIRECTORY. Their content becomes Data when the manifest is read.
	Files []string `json:"files,omitempty" project:"confined"`
}

// ConfigStatus is empty in this release.
type ConfigStatus struct{}

// Kind implements meta.Spec.
func (*ConfigSpec) Kind() string { return "Config" }

// Default implements meta.Spec.
func (*ConfigSpec) Default() {}

// DeleteProtected implements meta.DeleteProtected.
func (*ConfigSpec) DeleteProtected() {}

// Validate implements meta.Spec.
func (s *ConfigSpec) Validate(p *meta.Problems, at string) {
	c := dataCheck{p: p, seen: map[string]string{}}
	for _, key := range meta.SortedKeys(s.Data) {
		c.add(at+".data", key, len(s.Data[key]))
	}
	for _, key := range meta.SortedKeys(s.BinaryData) {
		c.add(at+".binaryData", key, len(s.BinaryData[key]))
	}
	if len(s.Files) > 0 {
		p.Add(at+".files", "are read only when the manifest is a file next to them, as with warrenctl apply -f FILE; put their content into data")
	}
	c.total(at)
}

var configColumns = []meta.Column{
	column("FILES", func(c *Config, _ time.Time) string { return fmt.Sprint(len(c.Spec.Data) + len(c.Spec.BinaryData)) }),
	column("AGE", func(c *Config, now time.Time) string { return Age(c.Metadata.Created, now) }),
}
