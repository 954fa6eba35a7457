# Start with docker compose up. To deploy, run docker compose up --no-deps app1, wait until it is healthy, and so on.
x-app: &app
  build: .
  command: node app.mjs
  restart: unless-stopped
  stop_grace_period: 30s
  secrets: [cookie]
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/ready').then((r) => process.exit(r.ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s
  environment:
    NODE_ENV: production
    QUORATE_PEERS: app1:4370,app2:4370,app3:4370
    QUORATE_COOKIE_FILE: /run/secrets/cookie
    QUORATE_DATA_DIR: /state

services:
  app1: { <<: *app, volumes: ['state1:/state'] }
  app2: { <<: *app, volumes: ['state2:/state'] }
  app3: { <<: *app, volumes: ['state3:/state'] }

volumes: { state1, state2, state3 }
secrets:
  cookie:
    file: ./cookie.txt
