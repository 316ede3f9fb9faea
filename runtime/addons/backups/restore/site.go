package restore

import (
	"encoding/json"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/addons/backups/repository"
)

// This file says how a site is laid out in a repository, for those who write it and those who restore it.

// The names of the series that are not volumes, and of the one file in each of their backups.
const (
	StateName  = "state"
	StateFile  = "cluster.jsonl" // the text of runtime/backup
	ImagesName = "images"
	ImagesFile = "images.tar" // an OCI archive
)

// SiteMeta describes the content of a backup. It changes only with that, or an idle site would keep making backups.
type SiteMeta struct {
	// Volume has the name, the labels and the spec.
	Volume *v1.Volume `json:"volume,omitempty"`
	// Step grows when the data of the volume is reset or restored.
	Step int64 `json:"step,omitempty"`
	// Images are those in the archive.
	Images []v1.ImageCopySpec `json:"images,omitempty"`
	// Fingerprint is the same for two states that differ in nothing that a recovery needs.
	Fingerprint string `json:"fingerprint,omitempty"`
}

// SiteMetaOf returns the description of a backup, which is empty if it has none.
func SiteMetaOf(b repository.Backup) (m SiteMeta) {
	if json.Unmarshal(b.Meta, &m) != nil {
		return SiteMeta{}
	}
	return m
}

// keptReplacements is the number of resets and restores of a volume that can be taken back.
const keptReplacements = 3

// BeforeReplacements returns the last backups of data that was then replaced. A volume that was reset after a loss must
// not push out the only copy of what it had.
func BeforeReplacements(newestFirst []repository.Backup) (last []repository.Backup) {
	for i := 1; i < len(newestFirst) && len(last) < keptReplacements; i++ {
		if SiteMetaOf(newestFirst[i]).Step != SiteMetaOf(newestFirst[i-1]).Step {
			last = append(last, newestFirst[i])
		}
	}
	return last
}
