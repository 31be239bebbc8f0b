# The Quorate container image. "docker compose up" builds it for the lab; "docker build -t quorate ." builds it alone.

# Any glibc-based image with Node.js 26 or newer, npm, a shell and GNU tar.
# Quorate itself runs on the version in .node-version, which the build downloads if the base image has another one.
ARG BASE_IMAGE=node:26-bookworm-slim

FROM ${BASE_IMAGE} AS build
# A mirror of the etcd project's release downloads. The archive is verified against a pinned checksum.
ARG ETCD_RELEASES_URL
# Makes Node.js use the HTTPS_PROXY build argument for that download.
ENV NODE_USE_ENV_PROXY=1
WORKDIR /src
# The dependencies have their own layer, so a change to the source does not install them again.
COPY package.json package-lock.json ./
COPY apps/agent/package.json apps/agent/
COPY apps/cli/package.json apps/cli/
COPY apps/daemon/package.json apps/daemon/
COPY apps/web/package.json apps/web/
COPY packages/client/package.json packages/client/
COPY packages/core/package.json packages/core/
COPY packages/etcd/package.json packages/etcd/
COPY packages/host/package.json packages/host/
COPY packages/kit/package.json packages/kit/
COPY packages/pki/package.json packages/pki/
COPY packages/qemu/package.json packages/qemu/
COPY packages/network/package.json packages/network/
COPY packages/restic/package.json packages/restic/
COPY e2e/package.json e2e/
COPY sim/package.json sim/
RUN npm install --no-save --ignore-scripts --include=dev --no-audit --no-fund
COPY . .
RUN node scripts/stage-image.mjs && chmod -R a+rX .quorate/image

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title=Quorate org.opencontainers.image.licenses=Apache-2.0
COPY --from=build /src/.quorate/image/usr /usr
# The configuration is stored with the data, so one volume holds the whole replica and the rest can be read-only.
RUN echo 'quorate:x:10001:10001::/var/lib/quorate:/bin/sh' >> /etc/passwd \
    && echo 'quorate:x:10001:' >> /etc/group \
    && install -d -m 0700 -o quorate -g quorate /var/lib/quorate /var/lib/quorate/config /run/quorate \
    && ln -s /var/lib/quorate/config /etc/quorate
# The same setting as in deploy/quorated.service.
ENV NODE_ENV=production
ENV PATH=/usr/lib/quorate-runtime/bin:${PATH}
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 10001:10001
WORKDIR /var/lib/quorate
VOLUME /var/lib/quorate
EXPOSE 8080 8443 2380
HEALTHCHECK --interval=10s --timeout=10s --start-period=60s CMD ["node", "/usr/lib/quorate/healthcheck.mjs"]
ENTRYPOINT ["quorated"]
CMD ["serve"]
