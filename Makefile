# Short names for common commands.
.PHONY: test unit ci doc book bench quality hook soak picture chaos-test-quick chaos-test chaos-test-full chaos-nightly

# Length of the last search of chaos-test-full, in seconds.
CHAOS_TEST_DURATION ?= 300
SCHISM = cargo run --release --

test:
	cargo test

# `schism-features` lets them share the build of `cargo test`.
unit:
	cargo test $(addprefix -p schism-,features unit-tests commands target-file programs real-time)

ci:
	.ci/run

doc:
	cargo doc --no-deps --all-features --open -p schism -p schism-history -p schism-protocols \
		-p schism-commands -p schism-live -p schism-raft -p schism-foca -p schism-files

book:
	.ci/book

bench:
	cargo bench -p schism-benches

quality: test unit
	cargo fmt --check
	cargo clippy --workspace --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps

# Installs a pre-commit hook that runs `make quality`. It does not replace another hook.
hook:
	@hook=$$(git rev-parse --git-path hooks)/pre-commit; \
	if [ -e "$$hook" ] && ! grep -qx 'exec make quality' "$$hook"; then \
		echo "$$hook exists already; add the line 'make quality' to it" >&2; exit 1; \
	fi; \
	mkdir -p "$$(dirname "$$hook")" && printf '#!/bin/sh\nexec make quality\n' > "$$hook" && \
	chmod +x "$$hook" && echo "installed $$hook"

# Long versions of tests, and searches that take minutes. PART="a b" selects parts, and SOAK=1 the full size.
soak:
	.ci/soak $(PART)

# The picture of a page in the manual's index. Needs Chromium, whose sandbox does not work for root.
picture:
	-$(SCHISM) replay impl-adapter/raft/known/PM08.schedule --html target/failure.html
	chromium --headless $(if $(filter 0,$(shell id -u)),--no-sandbox) --hide-scrollbars \
		--window-size=1300,910 --screenshot=docs/guide/failure-page.png "$(CURDIR)/target/failure.html"

chaos-test-quick:
	$(SCHISM) check scenario:all

chaos-test: chaos-test-quick
	$(SCHISM) check scenario:all --vary

chaos-test-full: chaos-test
	$(SCHISM) check raft-rs --seconds $(CHAOS_TEST_DURATION)

# The matrix of faults, compared with that of the last night; then all scenarios with variations, and
# long searches.
chaos-nightly:
	.ci/nightly
