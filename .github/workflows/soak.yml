# Runs the long tests and searches each night, and keeps the failures that they find.
name: soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      size:
        description: The value of SOAK; see .ci/soak
        type: choice
        options: [short, "1"]
permissions:
  contents: read
jobs:
  soak:
    runs-on: ubuntu-latest
    timeout-minutes: 350
    # ci.yml explains the image and its options.
    container:
      image: rust:1.100-bookworm
      options: --init --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: .ci/soak
        env:
          SOAK: ${{ inputs.size || 'short' }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures
          path: |
            proptest-regressions
            target/schism/runs
