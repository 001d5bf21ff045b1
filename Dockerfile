# The command, alone, for anyone but root:
#
#   docker build -t redlock . && docker run --rm -e REDLOCK_NODES -e REDLOCK_PASSWORD redlock check
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /redlock ./cmd/redlock

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /redlock /usr/bin/redlock
USER 65532:65532
ENTRYPOINT ["/usr/bin/redlock"]
