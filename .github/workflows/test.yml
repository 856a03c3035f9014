name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 4 * * 1' # vulnerabilities become known without a change of the code

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    container:
      # The tests install Debian packages, and need root, FUSE, loop devices and a /tmp that is no overlay.
      image: golang:1.27.5-bookworm
      options: --privileged --init
      volumes:
        - /dev:/dev
        - /tmp
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          fetch-depth: 0 # the tests build released versions from their commits
          persist-credentials: false
      - name: Let git use a checkout of another user
        run: git config --system --add safe.directory '*'
      - run: .ci/run
      - name: govulncheck, in the version of go.mod
        if: ${{ !cancelled() }}
        run: go tool govulncheck -tags e2e ./...
