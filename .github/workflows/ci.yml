name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: mamba-org/setup-micromamba@v2 # .ci/run installs the release and Kubernetes tools with it
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: ~/.cache/causeway
          key: kafka-jars-${{ hashFiles('test/kafkatest/libs.go', 'test/kafkatest/*.xml', 'test/applications/pom.xml') }}
      - name: Allow user namespaces # Ubuntu restricts them, so the Kubernetes tests would be skipped
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run all make targets
        run: .ci/run
