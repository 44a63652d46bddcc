# Packs the command for a tag such as v0.1.4, and attaches the files to the draft of a release.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: read
jobs:
  pack:
    runs-on: ubuntu-latest
    # A build on a newer system would need a newer glibc.
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v4
      - name: Pack
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y python3 gcc-aarch64-linux-gnu qemu-user
          .ci/release --tag "$GITHUB_REF_NAME" --out dist
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist
  draft:
    needs: pack
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: dist
      - name: Try the files
        run: |
          (cd dist && sha256sum --check ./*.sha256)
          python3 -m venv venv
          venv/bin/pip install --no-index dist/*x86_64.whl
          venv/bin/schism check raft-rs --cases 100
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --notes "See CHANGELOG.md."
