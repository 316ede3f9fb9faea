package v1

import "warren.io/warren/apis/meta"

// Logging limits the log of each container of a task.
type Logging struct {
	// Disabled discards all output.
	Disabled bool `json:"disabled,omitempty" project:"confined"`
	// MaxSize is the size of each file of the log. Default 10Mi.
	MaxSize meta.Bytes `json:"maxSize,omitempty" project:"confined"`
	// MaxFiles is the number of files. When all are full, the oldest is deleted. Default 3.
	MaxFiles int `json:"maxFiles,omitempty" project:"confined"`
	// MaxRate is how much the log takes per second in the long run. 10Gi lifts the limit. Default 256Ki.
	MaxRate meta.Bytes `json:"maxRate,omitempty" project:"confined"`
}

const (
	minLogBytes = meta.Bytes(1000) // a smaller number probably lacks a unit
	maxLogBytes = meta.Bytes(1 << 40)
	maxLogFiles = 1000 // readers open all of them
)

func (l *Logging) validate(p *meta.Problems, at string) {
	checkSize := func(field string, size meta.Bytes) {
		if size != 0 && (size < minLogBytes || size > maxLogBytes) {
			p.Add(at+field, "%s is out of range; %s to %s are allowed", size, minLogBytes, maxLogBytes)
		}
	}
	checkSize(".maxSize", l.MaxSize)
	checkSize(".maxRate", l.MaxRate)
	if l.MaxFiles < 0 || l.MaxFiles > maxLogFiles {
		p.Add(at+".maxFiles", "%d is out of range; 1 to %d are allowed", l.MaxFiles, maxLogFiles)
	}
}
