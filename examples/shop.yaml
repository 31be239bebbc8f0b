# yaml-language-server: $schema=../docs/reference/manifest.schema.json
#
# A small shop: two web servers behind a load balancer, and a database that only the web servers can reach.
# docs/getting-started/manifest-tour.md applies this file in the lab.
#
# The lab's image has no database server, so an HTTP server on the database's port takes its place. With a cloud image
# such as debian/13, use the user data to install real servers.
apiVersion: quorate/v1
kind: VM
metadata:
  name: shop-web1
  labels: { app: shop, tier: web }
spec:
  image: tiny-linux
  memory: 128MiB
  nics:
    - network: shop
  cloudInit:
    user: demo
    userData: |
      #!/bin/sh
      mkdir -p /srv/www
      until products=$(timeout 5 wget -qO- http://shop-db:5432/products); do sleep 1; done
      echo "$(hostname) sells $products" >/srv/www/index.html
      httpd -h /srv/www
---
apiVersion: quorate/v1
kind: VM
metadata:
  name: shop-web2
  labels: { app: shop, tier: web }
spec:
  image: tiny-linux
  memory: 128MiB
  nics:
    - network: shop
  cloudInit:
    user: demo
    userData: |
      #!/bin/sh
      mkdir -p /srv/www
      until products=$(timeout 5 wget -qO- http://shop-db:5432/products); do sleep 1; done
      echo "$(hostname) sells $products" >/srv/www/index.html
      httpd -h /srv/www
---
apiVersion: quorate/v1
kind: VM
metadata:
  name: shop-db
  labels: { app: shop, tier: db }
spec:
  image: tiny-linux
  memory: 128MiB
  nics:
    - network: shop
  cloudInit:
    user: demo
    userData: |
      #!/bin/sh
      mkdir -p /home/data
      [ -e /home/data/products ] || echo 'apples and pears' >/home/data/products
      httpd -p 5432 -h /home/data
---
apiVersion: quorate/v1
kind: Network
metadata:
  name: shop
spec:
  cidr: 10.80.0.0/24
---
apiVersion: quorate/v1
kind: SecurityGroup
metadata:
  name: shop-web
spec:
  selector: app=shop,tier=web
  inbound:
    - description: The load balancer and quorate ssh
      protocol: tcp
      ports: ["22", "80"]
      peer: { type: proxy }
---
apiVersion: quorate/v1
kind: SecurityGroup
metadata:
  name: shop-db
spec:
  selector: app=shop,tier=db
  inbound:
    - description: The web servers
      protocol: tcp
      ports: ["5432"]
      peer: { type: selector, selector: "app=shop,tier=web" }
---
apiVersion: quorate/v1
kind: LoadBalancer
metadata:
  name: shop
spec:
  network: shop
  selector: app=shop,tier=web
  port: 80
  published: { port: 8001 }
---
apiVersion: quorate/v1
kind: BackupPolicy
metadata:
  name: shop-nightly
spec:
  selector: app=shop,tier=db
  schedule: { cron: "0 3 * * *" }
