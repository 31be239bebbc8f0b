# yaml-language-server: $schema=../docs/reference/manifest.schema.json
#
# The example application of the lab: a highly available web server, a worker without HA, and a backup policy for both.
# It needs neither root nor overlay networks. docs/getting-started/quick-start.md applies this file, and so does the
# Overview page of an empty lab (apps/web/src/features/overview/example-application.ts has the same documents).
apiVersion: quorate/v1
kind: VM
metadata:
  name: demo-web
  labels: { app: demo, tier: web }
  description: Restarts on another host if its host fails.
spec:
  image: tiny-linux
  memory: 128MiB
  pool: shared
  ha: true
  node: quorate-2
  cloudInit:
    user: demo
    userData: |
      #!/bin/sh
      mkdir -p /srv/www
      echo "Hello from $(hostname)" >/srv/www/index.html
      httpd -h /srv/www
---
apiVersion: quorate/v1
kind: VM
metadata:
  name: demo-worker
  labels: { app: demo, tier: worker }
  description: Stays down if its host fails, because HA is disabled.
spec:
  image: tiny-linux
  memory: 128MiB
  pool: shared
  node: quorate-1
---
apiVersion: quorate/v1
kind: BackupPolicy
metadata:
  name: demo-nightly
spec:
  selector: app=demo
  schedule: { cron: "0 3 * * *" }
