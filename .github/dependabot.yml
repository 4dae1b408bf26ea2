# Minor updates are grouped, because each pull request runs about an hour of tests.
version: 2
updates:
  - package-ecosystem: gomod
    directories: ["/", "/test/real/chart", "/test/kit/switchtest/kafkago", "/test/cmd/tools", "/test/cmd/tools/govulncheck"]
    schedule: {interval: weekly}
    groups:
      go: {update-types: [minor, patch]}
  # The built web UI is committed, so run `make ui` on the branch of an update.
  - package-ecosystem: npm
    directory: /internal/api/ui
    schedule: {interval: monthly}
    groups:
      ui: {update-types: [minor, patch]}
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    groups:
      actions: {patterns: ["*"]}
  - package-ecosystem: docker
    directory: /
    schedule: {interval: monthly}
