# The worker as an image that is built from the sources, with a shell for scripts. Released images are made without Docker, by
# make release (release/image.go); what they tell containers is the same.
#   docker build -t statefun-kafka .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X main.version=${VERSION}" -o /out/statefun-kafka ./cmd/statefun-kafka

# Alpine brings the certificates, and with BusyBox what scripts need.
FROM alpine:3.22 AS worker
# The state folder belongs to the user, so that a new volume mounted there does too.
RUN adduser -D -H -u 10001 statefun && install -d -o statefun -g statefun /var/lib/statefun-kafka
COPY --from=build /out/statefun-kafka /usr/local/bin/statefun-kafka
USER 10001:10001
WORKDIR /var/lib/statefun-kafka
ENV STATEFUN_STATE_DIR=/var/lib/statefun-kafka/state
# Without --admin-tokens, the worker leaves a token there for commands in the container.
ENV XDG_CACHE_HOME=/var/lib/statefun-kafka/cache
VOLUME /var/lib/statefun-kafka
EXPOSE 9090
# Healthy, not ready: Swarm and podman kill an unhealthy container, and a worker may restore its state for minutes.
# "statefun-kafka health --ready" says when all its partitions run. Commands other than run and dev have no admin server: switch
# the check off there.
HEALTHCHECK --interval=2s --timeout=3s --start-period=10s --retries=15 CMD ["statefun-kafka", "health"]
ENTRYPOINT ["statefun-kafka"]
CMD ["--help"]

# The worker with the files of docker-compose.yml. Its user could not read files that are mounted
# from a clone with a strict umask.
FROM worker AS demo
COPY --chown=10001 examples/greeter/module.yaml /module.yaml
COPY --chown=10001 deploy/demo/admin-tokens /admin-tokens

# Without a target, Docker builds the last stage, which must not have the demo's token.
FROM worker
