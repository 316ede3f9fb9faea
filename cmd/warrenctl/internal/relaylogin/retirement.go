package relaylogin

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Retirement is what a repeated site retire has to know of an earlier one. A wiped box says nothing of its past.
type Retirement struct {
	// Boxes may have got the order to wipe themselves.
	Boxes []RetiringBox `json:"boxes"`
	// IsWhole is set if they are all that can be wiped of the site, and Left names the other nodes.
	IsWhole bool     `json:"whole,omitempty"`
	Left    []string `json:"left,omitempty"`
}

// RetiringBox is a node that is to wait at the relay. Key is its next code.
type RetiringBox struct {
	Node string `json:"node"`
	UID  int64  `json:"uid"`
	Key  string `json:"key"`
	// Stranded says why it will not.
	Stranded string `json:"stranded,omitempty"`
}

func (l *Login) retirementFile(site string) string {
	return filepath.Join(l.dir, "retirements", site+".json")
}

// Retirement returns the unfinished retirement at a site, or the zero value.
func (l *Login) Retirement(site string) (r Retirement, _ error) {
	if err := read(l.retirementFile(site), &r); !errors.Is(err, fs.ErrNotExist) {
		return r, err
	}
	return r, nil
}

// SetRetirement stores a retirement before its order is given.
func (l *Login) SetRetirement(site string, r Retirement) error {
	return write(l.retirementFile(site), r)
}

// ForgetRetirement ends a retirement.
func (l *Login) ForgetRetirement(site string) error {
	if err := os.Remove(l.retirementFile(site)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
