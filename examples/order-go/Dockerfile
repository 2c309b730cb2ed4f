# Run "go mod vendor" first, because Docker cannot see the clone that go.mod points to.
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o shop .

FROM alpine:3.22
COPY --from=build /src/shop /usr/local/bin/shop
ENV XDG_CACHE_HOME=/tmp
USER 10001:10001
ENTRYPOINT ["shop"]
