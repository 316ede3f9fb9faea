name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 80 # .ci/run stops itself after 69
    # The tests install packages of Debian 12, and run real nodes as root.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --cgroupns=host
      volumes:
        - /tmp # nodes mount overlays, which cannot lie on the container's own
        - /var/tmp
        - /dev:/dev # for new loop devices
        - /lib/modules:/lib/modules:ro
    env:
      GOTOOLCHAIN: auto # that of go.mod
      GOCACHE: /go/cache
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # tests build the last release
          persist-credentials: false
      - name: Let root use the runner's clone
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Install micromamba, for hack/fixtures/s3
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - name: Restore the modules and the build cache
        id: restored
        uses: actions/cache/restore@v5
        with:
          path: |
            /go/pkg/mod
            /go/cache
          key: go-${{ hashFiles('go.mod', 'go.sum', 'hack/env') }}-${{ github.sha }}
          restore-keys: go-${{ hashFiles('go.mod', 'go.sum', 'hack/env') }}-
      - name: Forget the results of earlier tests
        run: go clean -testcache
      - run: .ci/run
      # Also after a failure, since the run with the fix needs the cache most. Pull requests read that of main.
      - name: Save the modules and the build cache
        if: ${{ !cancelled() && github.ref == 'refs/heads/main' && steps.restored.outputs.cache-hit != 'true' }}
        uses: actions/cache/save@v5
        with:
          path: |
            /go/pkg/mod
            /go/cache
          key: ${{ steps.restored.outputs.cache-primary-key }}
