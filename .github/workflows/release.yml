# Builds a release from a tag and attaches its files to a draft. A maintainer reviews and publishes the draft.
# RELEASING.md describes the secrets and the variable.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

jobs:
  # This job runs the build tools and has the signing key, so it cannot write to the repository. It restores no cache,
  # because other workflows can write to caches.
  build:
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: read
    container:
      image: node:26-bookworm
      # The build of the ISO mounts file systems.
      options: --privileged --init
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
          package-manager-cache: false
      - uses: actions/setup-go@v7
        with:
          # The directive in go.mod would select the first patch release, without its security fixes.
          go-version: "1.27"
          check-latest: true
          cache: false
      - name: Build and sign the release
        env:
          RELEASE_SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
          RELEASE_SIGNING_PASSPHRASE: ${{ secrets.RELEASE_SIGNING_PASSPHRASE }}
          APT_REPOSITORY_URL: ${{ vars.APT_REPOSITORY_URL }}
        run: npm run release -- ${APT_REPOSITORY_URL:+--repository-url "$APT_REPOSITORY_URL"} --out "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: ${{ runner.temp }}/release
          if-no-files-found: error
          compression-level: 0
          retention-days: 7

  # This job can write to the repository, so it runs none of the project's code and has no signing key.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    timeout-minutes: 30
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
      - run: sha256sum --check SHA256SUMS
      - name: Create the draft
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: >-
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Quorate ${GITHUB_REF_NAME#v}"
          --notes "See CHANGELOG.md." ./*
