# Set these in the repository's settings before the first release:
# - the variable IMAGE: where the image is pushed, without a tag, such as registry.example.com/team/causeway
# - the secrets REGISTRY_USERNAME and REGISTRY_PASSWORD: an account that may push that image
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  settings: # fails at once, instead of after the checks
    runs-on: ubuntu-24.04
    outputs:
      registry: ${{ steps.image.outputs.registry }}
    steps:
      - id: image
        env:
          IMAGE: ${{ vars.IMAGE }}
          HAS_LOGIN: ${{ secrets.REGISTRY_USERNAME != '' && secrets.REGISTRY_PASSWORD != '' }}
        run: |
          if [[ ! $IMAGE =~ ^[a-z0-9.:-]+/[a-z0-9._/-]+$ || $HAS_LOGIN != true ]]; then
            echo "::error::set the variable IMAGE to REGISTRY/NAME in lower case, and the secrets REGISTRY_USERNAME and REGISTRY_PASSWORD"
            exit 1
          fi
          echo "registry=${IMAGE%%/*}" >> "$GITHUB_OUTPUT"

  checks:
    needs: settings
    uses: ./.github/workflows/ci.yml

  release:
    needs: [settings, checks]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # the draft release
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # a release must not use build results from other runs
      - uses: goreleaser/goreleaser-action@v6
        with:
          version: v2.11.2
          install-only: true
      - uses: anchore/sbom-action/download-syft@v0
      - uses: azure/setup-helm@v4
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ${{ needs.settings.outputs.registry }}
          username: ${{ secrets.REGISTRY_USERNAME }}
          password: ${{ secrets.REGISTRY_PASSWORD }}
      - run: make release
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
          IMAGE: ${{ vars.IMAGE }}
