package server

import (
	"errors"
	"net/http"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

// openAPI serves the description of the HTTP API. It has the declared kinds whose definitions the caller may read.
func (s jsonReads) openAPI(w http.ResponseWriter, r *http.Request) error {
	if err := onlyParams(r, nil); err != nil {
		return err
	}
	all, _, err := s.objects.list(r.Context(), filter{kinds: []string{v1.CustomResourceDefinitionKind.Name}})
	if err != nil && !errors.Is(err, store.ErrForbidden) {
		return err
	}
	var definitions []*v1.CustomResourceDefinition
	for _, raw := range all {
		o, _ := s.kinds.Decode(raw.JSON) // a damaged definition admits no objects
		if d, ok := o.(*v1.CustomResourceDefinition); ok {
			definitions = append(definitions, d)
		}
	}
	writeJSON(w, http.StatusOK, openAPIDocument(definitions))
	return nil
}
