// Command pooltemplates writes the empty file systems of runtime/host/volumes/xfsimage to the current directory.
// It needs mkfs.xfs of xfsprogs 6.1, as in Debian 12. Later versions turn on features that Linux 5.10 cannot mount,
// which a test of that package detects.
package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

const blockSize = 4096

func main() {
	for name, size := range map[string]int64{"small": 512 << 20, "medium": 2 << 30, "large": 8 << 30, "huge": 128 << 30} {
		if err := generate(name+".xfs.gz", size); err != nil {
			log.Fatal(err)
		}
	}
}

func generate(name string, size int64) error {
	image, err := os.CreateTemp("", "warren-template-")
	if err != nil {
		return err
	}
	defer os.Remove(image.Name())
	defer image.Close()
	if err := image.Truncate(size); err != nil {
		return err
	}
	// Sectors of 4 KiB allow direct I/O on every disk. Without bigtime, file times would stand still after 2038.
	out, err := exec.Command("mkfs.xfs", "-q", "-L", "warren-pool", "-b", "size=4096", "-s", "size=4096",
		"-m", "crc=1,reflink=1,finobt=1,bigtime=1,inobtcount=0,rmapbt=0", "-i", "sparse=1,nrext64=0,maxpct=25",
		"-d", "agcount=2", "-l", "size=64m", image.Name()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("mkfs.xfs: %w: %s", err, out)
	}
	records, err := usedBlocks(image)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(records)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	return os.WriteFile(name, packed.Bytes(), 0o644)
}

// usedBlocks returns each block that is not zero, preceded by its offset.
func usedBlocks(image *os.File) (records []byte, err error) {
	var block, zero [blockSize]byte
	for offset := int64(0); ; offset += blockSize {
		offset, err = image.Seek(offset, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return records, nil
		}
		if err != nil {
			return nil, err
		}
		if _, err := image.ReadAt(block[:], offset); err != nil {
			return nil, err
		}
		if block != zero {
			records = append(binary.BigEndian.AppendUint64(records, uint64(offset)), block[:]...)
		}
	}
}
