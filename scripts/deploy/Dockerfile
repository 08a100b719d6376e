# From the repository's root: docker build -f scripts/deploy/Dockerfile -t meridian .
FROM rust:1.95-bookworm AS build
# RocksDB's bindings are generated with libclang.
RUN apt-get update && apt-get install -y --no-install-recommends libclang-dev
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --locked --profile dist --bin meridian --features pgwire-server/rocksdb \
    && strip -o /meridian target/dist/meridian \
    && python3 scripts/licenses.py /notices/licenses && cp LICENSE NOTICE /notices

FROM debian:bookworm-slim
# curl is for the health check, the CA certificates are for backups to S3, and libstdc++ is for RocksDB.
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates curl libstdc++6 \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 7432 meridian \
    && useradd --uid 7432 --gid 7432 --no-create-home --home-dir /var/lib/meridian meridian \
    && install -d -o meridian -g meridian -m 0700 /var/lib/meridian /certs /ca
COPY --from=build /meridian /usr/local/bin/meridian
COPY --from=build /notices /usr/share/doc/meridian
USER 7432:7432
WORKDIR /var/lib/meridian
ENV MERIDIAN_DATA=/var/lib/meridian/data
VOLUME /var/lib/meridian
EXPOSE 7432 7433 7480
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["curl", "-fsS", "http://127.0.0.1:7480/health"]
ENTRYPOINT ["meridian"]
CMD ["--help"]
