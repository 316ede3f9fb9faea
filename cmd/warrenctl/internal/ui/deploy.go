package ui

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path"
	"slices"
	"strings"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/ui/pages"
	"warren.io/warren/cmd/warrenctl/internal/ui/site"
	"warren.io/warren/runtime/bundle"
	"warren.io/warren/runtime/client"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/manifest/loader"
)

// The limits of an upload, which deploy.js has, too. A request has its files in base64.
const (
	maxUpload      = 2 << 20
	maxUploadFiles = 200
	maxUploadBody  = 3 << 20
)

var errTooLarge = fmt.Errorf("the upload is too large; the limits are %d files and %s in all", maxUploadFiles, meta.Bytes(maxUpload))

// maxUploads is how many previews and deployments one login may have under way.
const maxUploads = 4

// fewUploads refuses a request before it is read if there are too many, since each keeps its files and objects in memory.
func (s *server) fewUploads(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		defer s.uploads.Add(-1)
		if s.uploads.Add(1) > maxUploads {
			http.Error(w, fmt.Sprintf("you have %d previews or deployments under way; wait for one, or close its output", maxUploads),
				http.StatusTooManyRequests)
			return
		}
		next(w, r)
	}
}

// deployment asks to apply files, or for the preview of that.
type deployment struct {
	Site string `json:"site"`
	// Project is the name of the set, and of a Compose project. Without one, objects stay in their sets.
	Project   string            `json:"project"`
	Prune     bool              `json:"prune"`
	Files     []uploadedFile    `json:"files"`
	Variables map[string]string `json:"variables"`
	// Digest is from the preview.
	Digest string `json:"digest"`
}

type uploadedFile struct {
	Name string `json:"name"`
	Data []byte `json:"data"`
	// Apply is false for a file to which others only refer.
	Apply bool `json:"apply"`
}

var (
	variableName = meta.Pattern(`^[A-Za-z_]\w*$`)
	// fileName matches nothing that a verb would take for a flag, a list or its input, and no path of Windows.
	fileName = meta.Pattern(`^[^-\\:,\pC][^\\:,\pC]{0,254}$`)
)

func (d *deployment) check() error {
	if len(d.Files) > maxUploadFiles {
		return errTooLarge
	}
	size := 0
	for i, f := range d.Files {
		size += len(f.Data)
		clashes := func(other uploadedFile) bool {
			return strings.HasPrefix(other.Name+"/", f.Name+"/") || strings.HasPrefix(f.Name, other.Name+"/")
		}
		switch {
		case size > maxUpload:
			return errTooLarge
		case !fs.ValidPath(f.Name) || f.Name == "." || !fileName().MatchString(f.Name):
			return fmt.Errorf("invalid file name %q; use a relative path like conf/app.ini, without colons and commas", f.Name)
		case slices.ContainsFunc(d.Files[:i], clashes):
			return fmt.Errorf("%s is given twice, or both as a file and as a directory", f.Name)
		}
	}
	for name := range d.Variables {
		if !variableName().MatchString(name) {
			return fmt.Errorf("invalid variable %q; use letters, digits and _", name)
		}
	}
	switch why := meta.CheckName(strings.ReplaceAll(d.Project, "_", "-")); { // as a Compose project may be called
	case d.Project != "" && why != "":
		return fmt.Errorf("project: %s", why)
	case pages.IsSetOfSource(d.Project):
		return fmt.Errorf("project: %s is the set of a source; choose another name", d.Project)
	case d.Project == "" && d.Prune:
		return errors.New("removing what the files lack needs a project")
	case !slices.ContainsFunc(d.Files, func(f uploadedFile) bool { return f.Apply }):
		return errors.New("no file is marked to be applied")
	}
	return nil
}

// readDeployment reads a request, or answers it with an error and returns a nil site.
func (s *server) readDeployment(w http.ResponseWriter, r *http.Request) (d *deployment, x *site.Site) {
	d, err := &deployment{}, errTooLarge
	if r.ContentLength <= maxUploadBody {
		in := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxUploadBody))
		in.DisallowUnknownFields()
		if err = in.Decode(d); err == nil {
			err = d.check()
		}
	}
	switch {
	case errors.Is(err, errTooLarge), errors.As(err, new(*http.MaxBytesError)):
		http.Error(w, errTooLarge.Error(), http.StatusRequestEntityTooLarge)
	case err != nil:
		http.Error(w, err.Error(), http.StatusBadRequest)
	default:
		x, _ = s.knownSite(w, d.Site)
	}
	return d, x
}

// knownSite returns a site that a page shows, and its state. Otherwise it answers with an error, and returns a nil site.
func (s *server) knownSite(w http.ResponseWriter, name string) (*site.Site, site.State) {
	x := s.site(name)
	if x == nil {
		http.Error(w, fmt.Sprintf("unknown site %q", name), http.StatusBadRequest)
		return nil, site.State{}
	}
	state := x.State()
	if state.Snapshot == nil {
		http.Error(w, "the page is not connected to the cluster; try again when it is", http.StatusServiceUnavailable)
		return nil, state
	}
	return x, state
}

// upload returns the files for apply, and the words of that verb. A browser tells no modes, so scripts are recognized.
func (d *deployment) upload() (u *ctl.Upload, words []string) {
	u, words = &ctl.Upload{Tree: bundle.Tree{Name: d.Project, Project: d.Project}}, []string{"apply"}
	if len(d.Variables) > 0 { // with any, ${NAME} in a manifest is no longer text
		u.Values = d.Variables
	}
	for _, f := range d.Files {
		file := loader.File{Name: f.Name, Data: f.Data, Mode: 0o644}
		if bytes.HasPrefix(f.Data, []byte("#!")) {
			file.Mode = 0o755
		}
		if u.Files = append(u.Files, file); f.Apply {
			u.Tree.Paths, words = append(u.Tree.Paths, f.Name), append(words, "-f", f.Name)
		}
	}
	env := path.Join(path.Dir(u.Tree.Paths[0]), ".env")
	if slices.ContainsFunc(d.Files, func(f uploadedFile) bool { return f.Name == env }) {
		u.Tree.EnvFiles, words = []string{env}, append(words, "--env-file", env)
	}
	if d.Project != "" {
		words = append(words, "--set", d.Project)
	}
	if d.Prune {
		words = append(words, "--prune", "--force")
	}
	return u, words
}

// review returns the digest of a plan, or why the page does not apply it. The digest covers the request, and each object
// before and after, but no status. Of a new Secret it has only the request, since the digests of its values are random.
func (d *deployment) review(state site.State, plan manifest.Plan, restarts []meta.Key, checkOrigin originCheck) (string, error) {
	if state.Snapshot == nil {
		return "", errors.New("the page has lost the cluster; nothing was done")
	}
	h, asked := sha256.New(), *d
	asked.Digest = ""
	_ = json.NewEncoder(h).Encode(asked) // it has been decoded
	_, _ = fmt.Fprintln(h, restarts)
	var refused []error
	for _, step := range plan.Steps {
		name := ctl.RefName(step.Key.Kind, step.Key.Name)
		_, _ = fmt.Fprintln(h, name, step.Action)
		if step.To != nil && meta.SecretsOf(step.To) == nil {
			_ = json.NewEncoder(h).Encode(step.To.SpecOf())
		}
		if step.From == nil || step.Action == manifest.Unchanged {
			continue
		}
		_ = json.NewEncoder(h).Encode(manifest.UserPart(step.From))
		_, _ = fmt.Fprintln(h, step.From.Meta().UID)
		if err := checkOrigin(state, step.From); err != nil {
			refused = append(refused, err)
		} else if step.Action == manifest.Deleted && step.Key.Kind == v1.CustomResourceKind.Name { // its cleanup is a commit of its own
			refused = append(refused, fmt.Errorf("%s would be removed; do that with warrenctl", name))
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil)), errors.Join(refused...)
}

// deployPreview is what a deployment would do.
type deployPreview struct {
	Command string   `json:"command"`
	Diff    string   `json:"diff"`
	Remarks []remark `json:"remarks"`
	// Deletes names the objects that would be deleted, which are easy to miss in a long diff.
	Deletes []string `json:"deletes,omitempty"`
	// Digest is empty if the verb would fail.
	Digest string `json:"digest"`
}

func deletedBy(plan manifest.Plan) (names []string) {
	for _, step := range plan.Steps {
		if step.Action == manifest.Deleted {
			names = append(names, ctl.RefName(step.Key.Kind, step.Key.Name))
		}
	}
	return names
}

// serveDeployPreview runs apply without its commit.
func (s *server) serveDeployPreview(w http.ResponseWriter, r *http.Request) {
	d, x := s.readDeployment(w, r)
	if x == nil {
		return
	}
	u, words := d.upload()
	out := deployPreview{Command: commandLine(arguments(x, slices.Concat(words, []string{"--wait"})...))}
	var diff, notes strings.Builder
	p := s.newProgram(&diff, &notes)
	p.Upload, u.Review = u, func(plan manifest.Plan, restarts []meta.Key) (err error) {
		out.Deletes = deletedBy(plan)
		out.Digest, err = d.review(x.State(), plan, restarts, s.newOriginCheck(r.Context(), x))
		return err
	}
	if code := s.execute(p, r.Context(), arguments(x, append(words, "--dry-run")...)); code != ctl.CodeOK && code != ctl.CodeNegative {
		out.Digest = ""
	}
	out.Diff, out.Remarks = ctl.EscapeAll(diff.String()), remarksOf(notes.String(), u)
	_ = newStream[deployPreview](w).send(out)
}

// serveDeployRun applies files if that does what the preview showed, and waits for the result.
func (s *server) serveDeployRun(w http.ResponseWriter, r *http.Request) {
	d, x := s.readDeployment(w, r)
	if x == nil {
		return
	}
	u, words := d.upload()
	u.Review = func(plan manifest.Plan, restarts []meta.Key) error {
		digest, err := d.review(x.State(), plan, restarts, s.newOriginCheck(context.WithoutCancel(r.Context()), x))
		if err == nil && digest != d.Digest {
			return fmt.Errorf("the effect of these files: %w", errChanged)
		}
		return err
	}
	s.run(w, r, arguments(x, append(words, "--wait")...), func(p *ctl.Program) { p.Upload = u })
}

// editorStart is what the editor needs when it opens.
type editorStart struct {
	User string `json:"user"`
	// Projects are those of a limited user.
	Projects  []string `json:"projects"`
	Manifests string   `json:"manifests"`
	// Files are those of a Config.
	Files []configFile `json:"files,omitempty"`
}

func (s *server) serveDeployStart(w http.ResponseWriter, r *http.Request) {
	x, state := s.knownSite(w, r.URL.Query().Get("site"))
	if x == nil {
		return
	}
	out := editorStart{User: cmp.Or(s.user, state.User.Name)} // on a published page, users with the same rights share the state
	var err error
	of := r.URL.Query().Get("of")
	if name, isConfig := strings.CutPrefix(of, v1.ConfigKind.Plural+"/"); isConfig {
		out.Manifests, out.Files, err = s.openConfig(r.Context(), x, state, name)
	} else if of != "" {
		out.Manifests, err = pages.Manifests(state, of)
	}
	if err == nil && v1.Role(state.User.Role).IsLimited() {
		err = s.withConnection(x, func(conn *client.Store) (err error) {
			out.Projects, err = conn.Membership.Projects(r.Context())
			return err
		})
	}
	if err != nil {
		http.Error(w, ctl.EscapeAll(err.Error()), http.StatusConflict)
		return
	}
	_ = newStream[editorStart](w).send(out)
}

// withConnection calls use with a connection of its own, as a verb has.
func (s *server) withConnection(x *site.Site, use func(*client.Store) error) error {
	conn, err := s.newProgram(io.Discard, io.Discard).Dial(x.Flags)
	if err != nil {
		return err
	}
	defer conn.Close()
	return use(conn)
}
