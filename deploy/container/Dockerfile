# From the root of the repository: docker build -f deploy/container/Dockerfile -t muster:0.1.0 .
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --locked --profile dist

# For workers, extend this image with the tools that your tests need.
FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates git tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --create-home --home-dir /var/lib/muster muster \
    && useradd --uid 10002 --user-group --create-home --home-dir /var/lib/muster-worker muster-worker
COPY --from=build /src/target/dist/muster /usr/local/bin/muster
USER 10001:10001
EXPOSE 8080
ENTRYPOINT ["tini", "--", "muster"]
