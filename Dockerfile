# The image contains only the three programs. It has no shell, package manager or Go toolchain.
#   docker build -t causeway . && docker run --rm -p 8080:8080 causeway
FROM golang:1.26-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=dev
ARG REVISION=unknown
RUN make build VERSION="$VERSION" REVISION="$REVISION" && mkdir /state

FROM gcr.io/distroless/static-debian12:nonroot
ARG VERSION=dev
ARG REVISION=unknown
LABEL org.opencontainers.image.title="causeway" \
      org.opencontainers.image.description="Mirrors topics from one Kafka cluster to another, exactly once" \
      org.opencontainers.image.source="https://github.com/causeway-mirror/causeway" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
COPY --from=build /src/bin/causeway /src/bin/causeway-worker /src/bin/causeway-controller /usr/local/bin/
# Standalone mode stores its checkpoints here, in ./causeway-state. Mount a volume, or they are lost with the container.
COPY --from=build --chown=65532:65532 /state /var/lib/causeway
WORKDIR /var/lib/causeway
USER 65532:65532
EXPOSE 8080
# This checks liveness, not readiness: a mirror that is waiting for Kafka must not be restarted.
# Set CAUSEWAY_API if the API uses another port or TLS.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["/usr/local/bin/causeway", "status"]
ENTRYPOINT ["/usr/local/bin/causeway"]
CMD ["demo", "--listen", ":8080"]
