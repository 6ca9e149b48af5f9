# The worker that runs a project's actions. After `maroonctl app build`, in the project's directory:
#   docker build -f worker.Dockerfile -t NAME .
ARG BASE_IMAGE=debian:bookworm-slim

# Any image with Node.js 18 or later and npm can be the base.
FROM ${BASE_IMAGE} AS node
RUN command -v node || { apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends \
    nodejs ca-certificates && rm -rf /var/lib/apt/lists/*; }
WORKDIR /app

FROM node AS packages
RUN command -v npm || { apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends npm; }
COPY package.json package-lock.json ./
RUN npm ci --omit=dev --no-audit --no-fund && mkdir -p node_modules

FROM node
COPY --from=packages /app/node_modules node_modules
COPY package.json ./
COPY dist dist
USER 990
ENV NODE_ENV=production MAROON_WORKER_LISTEN=0.0.0.0:7000
EXPOSE 7000
CMD ["node", "dist/worker.mjs"]
