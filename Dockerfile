# The image contains only the static programs, their licences and CA certificates. It has no base image and no shell.
#   docker build -t causeway . && docker run --rm -p 127.0.0.1:8080:8080 causeway
# `make image-buildah` replaces the stages programs and certificates with local directories, and pulls no image.

FROM --platform=$BUILDPLATFORM golang:1.27-trixie AS toolchain

FROM toolchain AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=0.1.0
ARG REVISION=unknown
ARG TARGETARCH
RUN make notices && GOARCH="$TARGETARCH" make build VERSION="$VERSION" REVISION="$REVISION"

FROM scratch AS programs
COPY --from=build /src/bin/causeway* /src/bin/LICENSE /src/bin/THIRD_PARTY_NOTICES /

FROM scratch AS certificates
COPY --from=toolchain /etc/ssl/certs/ca-certificates.crt /

# Without a shell, WORKDIR is the only instruction that creates an empty directory.
FROM scratch AS directories
WORKDIR /empty

FROM scratch
ARG VERSION=0.1.0
ARG REVISION=unknown
LABEL org.opencontainers.image.title="causeway" \
      org.opencontainers.image.description="Mirrors topics from one Kafka cluster to another, exactly once" \
      org.opencontainers.image.source="https://github.com/causeway-mirror/causeway" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
COPY --from=certificates /ca-certificates.crt /etc/ssl/certs/
COPY --from=programs /causeway* /usr/local/bin/
COPY --from=programs /LICENSE /THIRD_PARTY_NOTICES /usr/share/doc/causeway/
COPY --from=directories --chown=65532:65532 /empty /tmp
ENV PATH=/usr/local/bin
# The directory for `causeway run --state`. Mount a volume here, or the checkpoints are lost with the container.
COPY --from=directories --chown=65532:65532 /empty /var/lib/causeway
WORKDIR /var/lib/causeway
USER 65532:65532
EXPOSE 8080
# This checks liveness, not readiness: a mirror that is waiting for Kafka must not be restarted.
# The process responds to ping without a token, also during an outage of Kafka.
# Set CAUSEWAY_API if the API uses another port or TLS.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10s CMD ["/usr/local/bin/causeway", "ping"]
ENTRYPOINT ["/usr/local/bin/causeway"]
# The demo has only generated records in memory. A mirror on this address does not start without a token.
CMD ["demo", "--listen", ":8080", "--auth-disabled"]
