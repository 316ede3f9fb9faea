// Package volumebackup defines the format of the backup of a volume: a directory tree as a stream of encrypted blocks.
//
//	head    60 bytes: magic, rounds, salt, check; see runtime/encryption
//	blocks  each: length, number, sum, check (4 bytes each, in network order), then length encrypted bytes
//
// The content of a block is compressed where that is worthwhile (see compress.go), and has 1 MiB before that, or a little more for a file with very
// large attributes. The length is that of the encrypted bytes. The top bit of the number marks the last block, the next one a block that is not
// compressed. The sum is the CRC-32C of the encrypted bytes, and check that of the 12 bytes before it: they show without a passphrase whether a copy is
// complete. Block 0 is an About and the last one Totals, as JSON. All others are lists of records (see record.go), which are never split between blocks.
// So any block can be created, sent and restored without those before it, as needed to resume a transfer.
package volumebackup

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"warren.io/warren/runtime/encryption"
)

// Format is the version that is written. Format 1, which has only zstd, can be read, too; others are refused.
const Format = 2

// Sizes of blocks before they are compressed, and the largest frames that are read.
const (
	blockSize = 1 << 20
	maxBlock  = 16 << 20
	maxSealed = maxBlock + maxBlock/8
	frameHead = 16
	lastBit   = 1 << 31
	plainBit  = 1 << 30
)

// About describes a backup.
type About struct {
	Format   int       `json:"format"`
	Warren   string    `json:"warren"`  // version
	Cluster  string    `json:"cluster"` // id
	Volume   string    `json:"volume"`
	UID      int64     `json:"uid"`
	Node     string    `json:"node"`
	Snapshot string    `json:"snapshot"` // that it was created from; an interrupted transfer can only continue with the same one
	Created  time.Time `json:"created"`  // time of the data
	// Ancestors are the sources of earlier volumes that the data is known to descend from: by kept data, or by a restore. Spaces
	// separate them: with a slice, About would not be comparable.
	Ancestors string `json:"ancestors,omitempty"`
	// Records has the host names and versions of the services that have written the data, in an internal format.
	Records string `json:"records,omitempty"`
	// Set is the same for the backups of several volumes that are of one moment. With has the IDs of the other volumes,
	// separated by spaces.
	Set  string `json:"set,omitempty"`
	With string `json:"with,omitempty"`
}

// Source names the volume that was backed up among those of all clusters, as CLUSTER/ID.
func (a About) Source() string { return a.Cluster + "/" + a.VolumeID() }

// Totals are counted while a backup is written, and compared when it is read.
type Totals struct {
	Entries int64 `json:"entries"` // files, directories and everything else
	Bytes   int64 `json:"bytes"`   // in files, without holes
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// frame is a block as it is stored in a file.
type frame struct {
	number uint32
	last   bool
	plain  bool  // not compressed
	at     int64 // offset in the backup
	sum    uint32
	data   []byte
}

// place returns what a block is authenticated with: its number and flags.
func (f *frame) place() []byte {
	n := f.number
	if f.last {
		n |= lastBit
	}
	if f.plain {
		n |= plainBit
	}
	return binary.BigEndian.AppendUint32(nil, n)
}

// seal creates the whole frame, including its header.
func (f *frame) seal(b *encryption.Blocks, dst, plain []byte) {
	dst = b.Seal(append(dst[:0], make([]byte, frameHead)...), plain, f.place())
	binary.BigEndian.PutUint32(dst, uint32(len(dst)-frameHead))
	copy(dst[4:], f.place())
	binary.BigEndian.PutUint32(dst[8:], crc32.Checksum(dst[frameHead:], castagnoli))
	binary.BigEndian.PutUint32(dst[12:], crc32.Checksum(dst[:12], castagnoli))
	f.data = dst
}

// damaged adds the place to an error of runtime/encryption.
func (f *frame) damaged(what error) error {
	return fmt.Errorf("%w (block %d, at byte %d)", what, f.number, f.at)
}

// readFrame reads the next frame into buf. The checksum detects damage, not manipulation. If the stream ends before the last frame, the backup is
// incomplete.
func readFrame(r io.Reader, number uint32, at int64, buf []byte) (frame, error) {
	f := frame{number: number, at: at}
	size, err := f.readHead(r)
	if err != nil {
		return f, err
	}
	if cap(buf) < int(size) {
		buf = make([]byte, size)
	}
	f.data = buf[:size]
	if _, err := io.ReadFull(r, f.data); err != nil {
		return f, f.cut(err)
	}
	if crc32.Checksum(f.data, castagnoli) != f.sum {
		return f, f.damaged(encryption.ErrDamaged)
	}
	return f, nil
}

// readHead returns the size of the data that follows.
func (f *frame) readHead(r io.Reader) (uint32, error) {
	var head [frameHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, f.cut(err)
	}
	size, n := binary.BigEndian.Uint32(head[:]), binary.BigEndian.Uint32(head[4:])
	if crc32.Checksum(head[:12], castagnoli) != binary.BigEndian.Uint32(head[12:]) || size > maxSealed || size < encryption.BlockOverhead {
		return 0, f.damaged(encryption.ErrDamaged)
	}
	if n&(plainBit-1) != f.number {
		return 0, fmt.Errorf("%w: block %d is where block %d belongs, at byte %d", encryption.ErrDamaged, n&(plainBit-1), f.number, f.at)
	}
	f.last, f.plain, f.sum = n&lastBit != 0, n&plainBit != 0, binary.BigEndian.Uint32(head[8:])
	return size, nil
}

func (f *frame) cut(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return f.damaged(encryption.ErrTruncated)
	}
	return err
}

// size returns the size of the frame.
func (f *frame) size() int64 { return frameHead + int64(len(f.data)) }

// Suffix is the suffix of files with backups of volumes.
const Suffix = ".volume"

const fileTime = "20060102T150405Z"

// prefix returns the common prefix of the backups of a volume: several clusters may use the same directory.
func prefix(cluster, data string) string { return "warren-" + cluster + "-" + data + "-" }

// FileName returns the name of the backup's file. The names of one volume sort by time.
func (a About) FileName() string {
	return prefix(a.Cluster, a.VolumeID()) + a.Created.UTC().Format(fileTime) + Suffix
}

// VolumeID returns the name of the volume's data on its node.
func (a About) VolumeID() string { return fmt.Sprintf("%s-%d", a.Volume, a.UID) }

// ParseFileName returns the time of the backup in a file, if it is a backup of that data.
func ParseFileName(name, cluster, data string) (time.Time, bool) {
	stamp, ours := strings.CutPrefix(name, prefix(cluster, data))
	at, err := time.Parse(fileTime, strings.TrimSuffix(stamp, Suffix))
	return at, ours && err == nil && name == prefix(cluster, data)+at.Format(fileTime)+Suffix
}

// PartialName returns the name of a volume's backup while it is being written; there is one at a time.
func PartialName(cluster, data string) string { return "." + prefix(cluster, data) + "unfinished" }

const snapshotLayout = "backup-20060102-150405.000"

// SnapshotName returns the name for a snapshot that is made for a backup. Its node removes it when the backup is complete
// or abandoned.
func SnapshotName(now time.Time) string { return now.UTC().Format(snapshotLayout) }

// IsSnapshotName reports whether a name is one of SnapshotName.
func IsSnapshotName(name string) bool {
	_, err := time.Parse(snapshotLayout, name)
	return err == nil
}
