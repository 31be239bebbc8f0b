name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    # As root on Debian, set-up installs etcd, Chromium and QEMU itself, so no test is skipped for a missing tool.
    container:
      image: node:26-bookworm
      # The smoke test creates network namespaces.
      options: --privileged --init --shm-size=1g
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Trust the checkout, which belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v7
        with:
          node-version-file: .node-version
          cache: npm
      - run: .ci/run
      - name: Upload the traces of failed browser tests
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: playwright-traces
          path: .quorate/test/**/trace.zip
          include-hidden-files: true
          if-no-files-found: ignore
          retention-days: 14
