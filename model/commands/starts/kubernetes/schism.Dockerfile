# The image for schism-search.yaml: the command `schism`, and your project in the working directory.
#
#   docker build --file schism.Dockerfile --build-arg SCHISM_GIT=URL --tag IMAGE .
#   docker push IMAGE
#
# URL is the git address of Schism. List `target`, `schism-nights` and your secrets in .dockerignore.
FROM rust:1-bookworm AS command
ARG SCHISM_GIT
# A commit or a tag. Without it, the default branch is compiled.
ARG SCHISM_REF
RUN cargo install --locked --root /opt/schism ${SCHISM_REF:+--rev "$SCHISM_REF"} \
    --git "${SCHISM_GIT:?set it to the git address of Schism}" schism-cli

# If your project needs no Rust, debian:bookworm-slim gives a smaller image.
FROM rust:1-bookworm
# Install the programs of your system here.
RUN apt-get update && apt-get install --yes --no-install-recommends python3 && rm -r /var/lib/apt/lists/*
COPY --from=command /opt/schism/bin/schism /usr/local/bin/
RUN useradd --uid 1000 --create-home schism && install --directory --owner schism /project
USER 1000
WORKDIR /project
COPY --chown=1000:1000 . .
# Compile the tests once here, instead of in each pod.
RUN if [ -f Cargo.toml ]; then cargo test --release --no-run; fi
