# Runs everything that must pass before a merge.
name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  run:
    runs-on: ubuntu-latest
    # On two slow cores, `.ci/run` has taken 75 minutes.
    timeout-minutes: 120
    container:
      # The tests expect the servers of Debian 12.
      image: rust:1.100-bookworm
      # They create network namespaces and trace processes.
      options: --init --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
