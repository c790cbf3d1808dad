# Compiles the coordinator and the CLI for compose.yaml. deploy/images has the images of a release.
ARG RUST_IMAGE=rust:1.100-slim-bookworm
ARG MICROMAMBA_IMAGE=mambaorg/micromamba:2.9.0
ARG RUNTIME_IMAGE=debian:bookworm-slim

FROM ${MICROMAMBA_IMAGE} AS micromamba

FROM ${RUST_IMAGE} AS build
# micromamba supplies a prebuilt RocksDB.
COPY --from=micromamba /bin/micromamba /usr/local/bin/
WORKDIR /source
COPY Cargo.toml ./
COPY scripts/prepare.sh scripts/
RUN scripts/prepare.sh
COPY . .
ARG PROFILE=release
RUN scripts/image-files.sh "$PROFILE" /image

FROM ${RUNTIME_IMAGE}
RUN useradd --uid 65532 --user-group --no-log-init --home-dir /var/lib/parallax parallax \
    && install -d -m 700 -o parallax -g parallax /var/lib/parallax
COPY --from=build /image /
COPY deploy/compose/start.sh /usr/local/bin/parallax-start
# The copy has the mode that the checkout's umask gave it.
RUN chmod 755 /usr/local/bin/parallax-start
USER 65532:65532
ENV PARALLAX_DATA_DIR=/var/lib/parallax \
    PARALLAX_API_KEY_FILE=/var/lib/parallax/admin.key
VOLUME /var/lib/parallax
HEALTHCHECK --interval=10s --timeout=15s --start-period=300s CMD ["parallax-coordinator", "healthcheck"]
CMD ["parallax-start"]
