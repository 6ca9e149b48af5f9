# The worker that runs a project's actions. After `maroonctl app build`, in the project's directory:
#   docker build -f worker.Dockerfile -t NAME .
ARG BASE_IMAGE=node:26-slim

# The base must have Node.js 26 or later and npm.
FROM ${BASE_IMAGE} AS node
WORKDIR /app

FROM node AS packages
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
