package volumes

import (
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/host/volumes/custody"
)

// AddRecovered makes restored data that of a volume, on a node that does not run. The data is in the folder "data" of
// a directory, and on disk. What is in its way becomes kept data, whose ID it returns.
func AddRecovered(dataDir, id, dir string, turn int64, ancestors []string) (kept string, err error) {
	name, uid := v1.ParseDataID(id)
	f := foldersOf(dataDir)
	if top := f.find(id); mayExist(top) {
		kept = v1.DataID(name, turn)
		if err := f.rename(top, keptDir, kept); err != nil {
			return "", err
		}
	}
	made := time.Now().UTC().Truncate(time.Second)
	return kept, f.install(dir, id, markFile, custody.Mark{Volume: name, UID: uid, Made: made, Turn: turn, Ancestors: ancestors})
}
