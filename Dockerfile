# An image with the program, certificates of public authorities and no shell.
FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN make build && mkdir -p /root-of-image/consul/data /root-of-image/consul/config && mkdir -m 0700 /root-of-image/consul/data-snapshots
# Compose files name the users root and consul, and put data_dir below /tmp.
RUN mkdir -p /base/etc && mkdir -m 1777 /base/tmp && \
    printf 'root:x:0:0::/:\nconsul:x:65532:65532::/consul:\n' >/base/etc/passwd && printf 'root:x:0:\nconsul:x:65532:\n' >/base/etc/group

FROM scratch
COPY --from=build /base /
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /src/build/consul /bin/consul
COPY --from=build --chown=65532:65532 /root-of-image/consul /consul
USER 65532:65532
# With this variable, the program does what the entry point of Consul's official image does.
ENV CONSUL_IMAGE_DIR=/consul
VOLUME /consul/data
# A server makes automatic backups because this directory exists.
VOLUME /consul/data-snapshots
EXPOSE 8300 8301 8301/udp 8302 8302/udp 8500 8600 8600/udp
STOPSIGNAL SIGTERM
# The check asks only this agent, which keeps answering DNS while the servers are down.
HEALTHCHECK --interval=10s --start-period=30s CMD ["/bin/consul", "dns", "state", "-up"]
ENTRYPOINT ["/bin/consul"]
CMD ["agent", "-data-dir=/consul/data", "-config-dir=/consul/config", "-client=0.0.0.0", "-server", "-bootstrap-expect=1"]
