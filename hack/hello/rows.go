package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
)

// rows is a minimal database: a file of lines. An acknowledged line is on disk, and only one process may write.
type rows struct {
	sync.Mutex
	file *os.File
	last int
}

// refusedSuffix ends the name of the file in which processes leave their task's name if they find another writer.
const refusedSuffix = ".refused"

// openRows opens an existing file, without a line that was cut off.
func openRows(path string) (*rows, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		err = errors.Join(err, os.WriteFile(path+refusedSuffix, []byte(env("WARREN_TASK", "unknown")), 0o600))
		return nil, fmt.Errorf("another process writes %s: %w", path, err)
	}
	data, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	whole := bytes.LastIndexByte(data, '\n') + 1
	_, err = f.Seek(int64(whole), io.SeekStart)
	err = errors.Join(err, f.Truncate(int64(whole)), f.Sync())
	if dir, wrong := os.Open(filepath.Dir(path)); wrong == nil { // syncs the file's name
		err = errors.Join(err, dir.Sync(), dir.Close())
	}
	return &rows{file: f, last: bytes.Count(data, []byte("\n"))}, err
}

// add adds a row, which may have a key, and answers with its number. The header Task says who has it.
func (r *rows) add(w http.ResponseWriter, req *http.Request) {
	r.Lock()
	defer r.Unlock()
	row := fmt.Sprintf("row %d", r.last+1)
	if key := req.URL.Query().Get("key"); key != "" {
		row += " " + url.QueryEscape(key)
	}
	_, err := fmt.Fprintln(r.file, row)
	if err = errors.Join(err, r.file.Sync()); err != nil {
		fmt.Fprintln(os.Stderr, "hello:", err)
		os.Exit(1) // the next start shows what is in the file
	}
	r.last++
	w.Header().Set("Task", env("WARREN_TASK", "unknown"))
	fmt.Fprintln(w, r.last)
}

// count answers with the number of rows.
func (r *rows) count(w http.ResponseWriter, _ *http.Request) {
	r.Lock()
	defer r.Unlock()
	fmt.Fprintln(w, r.last)
}

// keys answers with the keys of the rows, and with the last task that wanted to write while another did.
func (r *rows) keys(w http.ResponseWriter, _ *http.Request) {
	r.Lock()
	defer r.Unlock()
	data, err := io.ReadAll(io.NewSectionReader(r.file, 0, math.MaxInt64))
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	var keys []string
	for line := range strings.Lines(string(data)) {
		if words := strings.Fields(line); len(words) == 3 {
			keys = append(keys, words[2])
		}
	}
	refused, _ := os.ReadFile(r.file.Name() + refusedSuffix) // normally there is none
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"task": env("WARREN_TASK", "unknown"), "keys": keys, "refused": string(refused)})
}
