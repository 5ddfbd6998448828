# An image with consul-kubernetes. Build it at the top of the repository:
#   docker build -f cmd/consul-kubernetes/Dockerfile -t consul-kubernetes .
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN make kubernetes

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/build/consul-kubernetes /bin/consul-kubernetes
USER 65532:65532
ENTRYPOINT ["/bin/consul-kubernetes"]
