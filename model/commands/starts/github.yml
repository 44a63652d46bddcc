# Divides one search among eight machines each night, and joins their results.
name: schism
on:
  schedule:
    - cron: "0 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
# All shards must see the same corpus, so two searches never overlap.
concurrency: schism
env:
  SCHISM_GIT: @FROM@
  # The tag of a release, which is downloaded. Or HEAD, a branch or a whole commit hash, which is compiled.
  SCHISM_REF: HEAD
jobs:
  # Installs the command only if the cache lacks this commit. The other jobs take it from there.
  command:
    runs-on: ubuntu-latest
    outputs:
      key: command-of-schism-${{ steps.find.outputs.commit }}
    steps:
      - name: Find the commit
        id: find
        run: |
          commit=$SCHISM_REF
          if ! [[ $commit =~ ^[0-9a-f]{40}$ ]]; then
            refs=$(git ls-remote "${SCHISM_GIT:?set it to the git address of Schism}" "$commit" "$commit^{}")
            commit=$(awk -v name="$commit" '$2 == name || $2 == "refs/heads/" name ||
              $2 == "refs/tags/" name || $2 == "refs/tags/" name "^{}" { found = $1 } END { print found }' <<<"$refs")
          fi
          echo "commit=${commit:?$SCHISM_GIT has no $SCHISM_REF}" >>"$GITHUB_OUTPUT"
      - uses: actions/cache@v4
        id: cache
        with:
          path: ~/.cargo/bin/schism
          key: command-of-schism-${{ steps.find.outputs.commit }}
      - name: Download or compile
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          COMMIT: ${{ steps.find.outputs.commit }}
        run: |
          name=schism-${SCHISM_REF#v}-$(uname -m)-linux
          url=${SCHISM_GIT%.git}/releases/download/$SCHISM_REF/$name.tar.gz
          if [[ $SCHISM_REF = v[0-9]* ]] && curl --fail --silent --show-error --location --retry 3 -O "$url"; then
            curl --fail --silent --show-error --location --retry 3 "$url.sha256" | sha256sum --check
            tar -xzf "$name.tar.gz"
            install -D "$name/schism" ~/.cargo/bin/schism
          else
            echo "$SCHISM_REF has no archive, so it is compiled"
            cargo install --locked --git "$SCHISM_GIT" --rev "$COMMIT" schism-cli
          fi
          ~/.cargo/bin/schism --version
  search:
    needs: command
    runs-on: ubuntu-latest
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache/restore@v4
        with:
          path: ~/.cargo/bin/schism
          key: ${{ needs.command.outputs.key }}
          fail-on-cache-miss: true
      # Build or install the programs of your system here.
      - uses: actions/cache/restore@v4
        with:
          path: nightly
          key: schism-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: schism-
      - name: Search
        env:
          SCHISM_SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
          SCHISM_STORE: ${{ github.workspace }}/runs
          SCHISM_CORPUS: ${{ github.workspace }}/nightly/corpus
          PROPTEST_RNG_SEED: ${{ github.run_number }}
        run: |
          env @SEARCH@
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: runs-${{ matrix.shard }}
          path: runs
          overwrite: true
  report:
    needs: [command, search]
    if: ${{ !cancelled() && needs.command.result == 'success' }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/cache/restore@v4
        with:
          path: ~/.cargo/bin/schism
          key: ${{ needs.command.outputs.key }}
          fail-on-cache-miss: true
      - uses: actions/download-artifact@v4
        with:
          pattern: runs-*
          path: runs
      - uses: actions/cache/restore@v4
        with:
          path: nightly
          key: schism-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: schism-
      - name: Report
        run: |
          mkdir -p nightly
          code=0
          schism report runs --html report.html --junit report.xml --corpus nightly/corpus \
            --compare nightly/report.json --json report.json || code=$?
          # The next night is compared with the last report in which no shard is missing.
          if [ -s report.json ] && ! tr -d ' \n' <report.json | grep -q '"missing":\[[0-9]'; then
            cp report.json nightly
          fi
          exit "$code"
      - uses: actions/cache/save@v4
        if: ${{ !cancelled() }}
        with:
          path: nightly
          key: schism-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: report
          overwrite: true
          path: |
            report.html
            report.xml
