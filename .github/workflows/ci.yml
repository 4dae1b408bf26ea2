name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_call:
    inputs:
      long:
        description: Also run the nightly tier
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    name: ${{ matrix.job }}
    strategy:
      fail-fast: false
      matrix:
        # See .ci/run for the contents of each job. "long" runs the nightly tier. The release workflow checks
        # "reproducible" itself.
        job: >-
          ${{ fromJSON(github.event_name == 'schedule'
          && '["lint", "test", "integration", "vulnerabilities", "long", "reproducible"]'
          || inputs.long && '["lint", "test", "integration", "vulnerabilities", "long"]'
          || '["lint", "test", "integration", "vulnerabilities"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.job == 'long' && 360 || 60 }}
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          fetch-depth: 0 # the upgrade tests build released commits
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version: "1.27" # go.mod names the first patch release, which lacks the later security fixes
          check-latest: true
          cache: false # the jobs compile different packages, so each job has its own cache
      - uses: actions/setup-java@dded0888837ed1f317902acf8a20df0ad188d165 # v5.0.0
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-python@e797f83bcb11b83ae66e0230d6156d7c80228e7c # v6.0.0
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@2028fbc5c25fe9cf00d9f06a71cc4710d4507903 # v6.0.0
        with:
          node-version-file: internal/api/ui/package.json
      # .ci/run installs the release and Kubernetes tools with micromamba.
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3
        with:
          init-shell: none
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            ~/.cache/causeway
            ~/.cache/go-build
            ~/.cache/golangci-lint
            ~/go/pkg/mod
          key: ${{ matrix.job }}-${{ hashFiles('**/go.sum', 'go.mod', 'test/kit/kafkatest/libs.go', 'test/kit/switchtest/libraries.go', 'test/**/*.xml') }}
      - name: Run the checks as root # some tests mount file systems, create namespaces or run a kubelet
        run: sudo --preserve-env env "PATH=$PATH" .ci/run ${{ matrix.job }}
      - name: Let the runner read the results and the caches
        if: always()
        run: sudo chown -R "$USER" . ~/.cache ~/go
      - name: Keep the durations, and the logs of failed tests
        if: always()
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: test-results-${{ matrix.job }}
          path: bin/test-results
