# Builds the image from a release tarball in the context, or else from the source. See docs/operations/deploy.md.
#
#   docker build -f scripts/deploy/Dockerfile --build-arg TARBALL=meridian-….tar.gz -t meridian target/tarballs
#   docker build -f scripts/deploy/Dockerfile -t meridian .

# A Debian or Ubuntu whose glibc is at least as new as that of the tarball's build machine.
ARG BASE=debian:bookworm-slim
ARG TARBALL

FROM rust:1.95-bookworm AS release
# RocksDB's bindings are generated with libclang.
RUN apt-get update && apt-get install -y --no-install-recommends libclang-dev
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    tarball=$(scripts/package) && mkdir /release && tar -xzf "$tarball" -C /release

FROM scratch AS release-given
ARG TARBALL
ADD ${TARBALL} /release/

FROM release${TARBALL:+-given} AS unpacked

FROM ${BASE}
# curl is for the health check, the CA certificates are for backups to S3, and libstdc++ is for RocksDB.
RUN set -- ca-certificates curl libstdc++6 \
    && { dpkg -s "$@" >/dev/null 2>&1 || { apt-get update && apt-get install -y --no-install-recommends "$@"; }; } \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 7432 meridian \
    && useradd --uid 7432 --gid 7432 --no-create-home --home-dir /var/lib/meridian meridian \
    && install -d -o meridian -g meridian -m 0700 /var/lib/meridian /certs /ca
COPY --from=unpacked /release/*/meridian /usr/local/bin/
COPY --from=unpacked /release/*/LICENSE /release/*/NOTICE /usr/share/doc/meridian/
COPY --from=unpacked /release/*/licenses /usr/share/doc/meridian/licenses
USER 7432:7432
WORKDIR /var/lib/meridian
ENV MERIDIAN_DATA=/var/lib/meridian/data
VOLUME /var/lib/meridian
EXPOSE 7432 7433 7480
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["curl", "-fsS", "http://127.0.0.1:7480/health"]
ENTRYPOINT ["meridian"]
CMD ["--help"]
