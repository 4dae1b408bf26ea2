# The release of Causeway. `make release-check` validates this file, and `make release-snapshot` builds everything except
# the images and signatures into bin/dist without publishing it. CONTRIBUTING.md describes the procedure.
version: 2
project_name: causeway
dist: bin/dist

before:
  hooks:
    - make notices

# The flags equal those of `make build`, so both use the same build cache.
builds:
  - &program
    id: causeway
    binary: causeway
    main: ./cmd/causeway
    goos: [linux, darwin]
    goarch: [amd64, arm64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath, -buildvcs=false]
    ldflags:
      - -s -w
      - -X github.com/causeway-mirror/causeway/internal/program.version={{ .Version }}
      - -X github.com/causeway-mirror/causeway/internal/program.revision={{ printf "%.12s" .FullCommit }}
    mod_timestamp: "{{ .CommitTimestamp }}"
  - {<<: *program, id: worker, binary: causeway-worker, main: ./cmd/worker}
  - {<<: *program, id: controller, binary: causeway-controller, main: ./cmd/controller}
  - {<<: *program, id: manager, binary: causeway-manager, main: ./cmd/manager}

archives:
  - formats: [tar.gz]
    name_template: "causeway_{{ .Version }}_{{ .Os }}_{{ .Arch }}"
    wrap_in_directory: true
    # Without these values, an archive would depend on the user, the umask and the time of the checkout.
    builds_info: {owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}"}
    files:
      - src: LICENSE
        info: &file {owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}"}
      - {src: bin/THIRD_PARTY_NOTICES, strip_parent: true, info: *file}
      - {src: README.md, info: *file}
      - {src: CHANGELOG.md, info: *file}
      - {src: deploy/grafana/causeway.json, info: *file}
      - {src: deploy/prometheus/alerts.yaml, info: *file}
      - {src: deploy/systemd/*, info: *file}

# One SPDX document for each archive. GoReleaser runs the command in bin/dist.
sboms:
  - artifacts: archive
    documents: ["{{ .ArtifactName }}.sbom.json"]
    cmd: make
    args: [-C, ../.., sbom, "FILE=${artifact}"]

checksum:
  name_template: checksums.txt
  extra_files:
    - glob: bin/chart*/*.tgz # from `make chart-package`

# The signature of the checksums covers the archives, the SBOMs and the chart.
signs:
  - artifacts: checksum
    signature: "${artifact}.sigstore.json"
    cmd: make
    args: [sign-file, "FILE=${artifact}"]

snapshot:
  version_template: 0.1.0-snapshot

# `make release` passes the section of CHANGELOG.md as the release notes.
release:
  github: {owner: causeway-mirror, name: causeway}
  draft: true
  prerelease: auto
  extra_files:
    - glob: bin/chart*/*.tgz # from `make chart-package`
