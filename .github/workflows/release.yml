# Set these in the repository's settings before the first release:
# - the variable IMAGE: where the image is pushed, without a tag, such as registry.example.com/team/causeway
# - the secrets REGISTRY_USERNAME and REGISTRY_PASSWORD: an account that may push that image, and the chart to
#   charts/causeway beside it, such as registry.example.com/team/charts/causeway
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
    with:
      long: true # only the nightly tier runs every test

  release:
    needs: [settings, checks]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # the draft release
      id-token: write # cosign signs with the identity of this workflow, so there is no key to protect
    steps:
      - uses: actions/checkout@08c6903cd8c0fde910a37f88322edcfb5dd907a8 # v5.0.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@44694675825211faa026b3c33043df3e48a5fa00 # v6.0.0
        with:
          go-version: "1.27" # go.mod names the first patch release, which lacks the later security fixes
          check-latest: true
          cache: false # a release must not use build results from other runs
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3
        with:
          init-shell: none
      - run: make release-tools release-reproducible
      - uses: docker/setup-buildx-action@b5ca514318bd6ebac0fb2aedd5d36ec1b5c232a2 # v3.10.0
      # Helm and cosign also read the credentials that Docker stores.
      - uses: docker/login-action@74a5d142397b4f367a81961eba4e8cd7edddf772 # v3.4.0
        with:
          registry: ${{ needs.settings.outputs.registry }}
          username: ${{ secrets.REGISTRY_USERNAME }}
          password: ${{ secrets.REGISTRY_PASSWORD }}
      - run: make release
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
          IMAGE: ${{ vars.IMAGE }}
