package volumes

import (
	"crypto/rand"
	"path/filepath"

	"golang.org/x/sys/unix"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/internal/osfile"
)

// restoreFile lies beside the mark of a volume. A snapshot is restored without the leader, which learns of it from this.
const restoreFile = "restored.json"

// restoreRecord is written before the data is exchanged. It counts as long as the volume has the data that it names.
type restoreRecord struct {
	v1.VolumeRestore
	Data dataIdentity `json:"data"`
	// Former counts until then, and for good if the exchange does not take place.
	Former *restoreRecord `json:"former,omitempty"`
}

// dataIdentity changes when a volume gets other data, or its own from another node.
type dataIdentity struct {
	ID      string `json:"id"`
	Inode   uint64 `json:"inode"`
	Turn    int64  `json:"turn,omitempty"`
	Step    int64  `json:"step,omitempty"`
	Restore string `json:"restore,omitempty"` // inodes are reused
}

func inodeOf(path string) uint64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	return st.Ino
}

// identityIn returns the identity that the data in a directory has, or would have, in the place of a volume's.
func (s *Snapshots) identityIn(id, dir string) dataIdentity {
	mark := readMark(s.find(id))
	return dataIdentity{ID: id, Inode: inodeOf(filepath.Join(dir, contentDir)), Turn: mark.Turn, Step: mark.Step}
}

func (s *Snapshots) identityOf(id string) dataIdentity {
	identity := s.identityIn(id, s.find(id))
	identity.Restore = s.lastRestore(id).ID
	return identity
}

// noteRestore records that the data in a directory is about to take the place of a volume's.
func (s *Snapshots) noteRestore(id, dir string, r v1.VolumeRestore) error {
	r.ID = rand.Text()[:10]
	former := restoreRecord{VolumeRestore: s.lastRestore(id), Data: s.identityIn(id, s.find(id))}
	return writeJSON(filepath.Join(s.find(id), restoreFile), restoreRecord{r, s.identityIn(id, dir), &former})
}

// lastRestore returns the restore that has brought the present data of a volume, or the zero value.
func (s *Snapshots) lastRestore(id string) v1.VolumeRestore {
	var r restoreRecord
	top := s.find(id)
	if osfile.ReadJSON(filepath.Join(top, restoreFile), &r) != nil {
		return v1.VolumeRestore{}
	}
	for one := &r; one != nil; one = one.Former {
		if one.Data == s.identityIn(id, top) {
			return one.VolumeRestore
		}
	}
	return v1.VolumeRestore{}
}
