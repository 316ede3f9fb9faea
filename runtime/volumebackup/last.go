package volumebackup

import "encoding/binary"

// IsLastBlock reports whether what Source.Write has passed to its writer in one call completes the backup.
func IsLastBlock(block []byte) bool {
	return len(block) >= frameHead && binary.BigEndian.Uint32(block[4:])&lastBit != 0
}
