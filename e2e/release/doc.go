// Package release tests that what each release has stored still opens, and that the manifests of its manual still load.
// testdata has a folder for each release, which hack/released/files has recorded. Only the last release is ever built.
package release
