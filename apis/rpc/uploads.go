package rpc

import "warren.io/warren/runtime/compose/upload"

// ToCompareUpload returns the request for a question about the data with an ID.
func ToCompareUpload(data string, q upload.Question) *CompareUploadRequest {
	m := &CompareUploadRequest{Data: data, Summary: q.Summary, Resolution: string(q.Resolution)}
	for name, c := range q.Files {
		m.Files = append(m.Files, &UploadedFile{Path: []byte(name), Kind: uint32(c.Kind), Size: c.Size, Sum: c.Sum[:]})
	}
	return m
}

// Question returns what a request asks.
func (m *CompareUploadRequest) Question() upload.Question {
	q := upload.Question{Summary: m.GetSummary(), Files: map[string]upload.Content{}, Resolution: upload.Resolution(m.GetResolution())}
	for _, f := range m.GetFiles() {
		c := upload.Content{Kind: upload.Kind(f.GetKind()), Size: f.GetSize()}
		copy(c.Sum[:], f.GetSum())
		q.Files[string(f.GetPath())] = c
	}
	return q
}

// ToUploadAnswer returns the response for an answer.
func ToUploadAnswer(a upload.Answer) *CompareUploadResponse {
	m := &CompareUploadResponse{Buckets: a.Buckets, Count: int64(a.Count), Removals: int64(a.Removals), HasNoBase: a.HasNoBase}
	for _, name := range a.Conflicts {
		m.Conflicts = append(m.Conflicts, utf8(name))
	}
	return m
}

// Answer returns what a response says.
func (m *CompareUploadResponse) Answer() upload.Answer {
	return upload.Answer{Buckets: m.GetBuckets(), Conflicts: m.GetConflicts(), Count: int(m.GetCount()), Removals: int(m.GetRemovals()),
		HasNoBase: m.GetHasNoBase()}
}
